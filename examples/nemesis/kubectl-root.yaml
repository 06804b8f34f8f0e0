# nft must run as root, and the pod's default user is not root.
securityContext:
  runAsNonRoot: false
  runAsUser: 0
