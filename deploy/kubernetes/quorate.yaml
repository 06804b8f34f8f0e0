# Three nodes, each with its own machine and volume. Clients connect to http://quorate:7080.
#
#   docker build -t REGISTRY/quorate:0.6.0 . && docker push REGISTRY/quorate:0.6.0    # and name it below
#   kubectl create secret generic quorate --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply -f deploy/kubernetes/quorate.yaml
#   kubectl exec quorate-0 -- kv status
#
# The tests have no Kubernetes cluster: test/unit/deploy/kubernetes.test.ts checks this file against the
# schemas of Kubernetes, the option table and the Dockerfile.

apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  selector: *labels
  ports:
    - name: client
      port: 7080
      targetPort: client
---
# Gives each node a DNS name even before it is ready, because it must reach the others to become ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-peers
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - name: client
      port: 7080
      targetPort: client
    - name: peer
      port: 7180
      targetPort: peer
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels: &labels
    app.kubernetes.io/name: quorate
spec:
  serviceName: quorate-peers
  replicas: 3 # as many as KV_PEERS lists; to add more, see docs/operate/membership.md
  podManagementPolicy: Parallel # the first start of a cluster needs all of them
  # With Parallel, a rolling update would replace a pod even while another one is down. See
  # docs/operate/upgrade.md for the procedure to use instead.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
      annotations:
        # Some alerts select the job "quorate": give the job that scrapes these pods that name.
        prometheus.io/scrape: "true"
        prometheus.io/port: "7080"
    spec:
      terminationGracePeriodSeconds: 30 # above drainNoticeMs and drainTimeoutMs together
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000 # node, in the image
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints: # two replicas on one machine are lost together
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: *labels
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      containers:
        - name: quorate
          image: quorate:0.6.0
          args: ["serve"]
          env:
            - name: KV_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: KV_PEERS
              value: quorate-0=quorate-0.quorate-peers:7180,quorate-1=quorate-1.quorate-peers:7180,quorate-2=quorate-2.quorate-peers:7180
            - name: KV_LISTEN
              value: 0.0.0.0:7080
            - name: KV_PEER_LISTEN
              value: 0.0.0.0:7180
            - name: KV_DATA
              value: /data/quorate
            - name: KV_CLUSTER_ID
              value: quorate
            - name: KV_SECRET
              valueFrom:
                secretKeyRef:
                  name: quorate
                  key: secret
            - name: KV_DRAIN_NOTICE_MS # time for the pod's removal from the Service to reach every machine
              value: "5000"
            - name: KV_ENDPOINTS # for the kv command within the pod
              value: http://quorate-0.quorate-peers:7080,http://quorate-1.quorate-peers:7080,http://quorate-2.quorate-peers:7080
          ports:
            - name: client
              containerPort: 7080
            - name: peer
              containerPort: 7180
          startupProbe: # the port opens only after the data directory is opened and, if corrupt, salvaged
            httpGet:
              path: /livez
              port: client
            periodSeconds: 5
            failureThreshold: 720
          readinessProbe:
            httpGet:
              path: /readyz
              port: client
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          livenessProbe:
            httpGet:
              path: /livez
              port: client
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests:
              cpu: "1"
              memory: 1Gi
            limits:
              memory: 1Gi # no CPU limit: a throttled node responds slowly to its peers
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 20Gi
---
# Drains one machine at a time, because a quorum needs two nodes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quorate
---
# Without KV_TLS_CERT neither port is encrypted, and the client port does not authenticate clients.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
spec:
  podSelector:
    matchLabels: &labels
      app.kubernetes.io/name: quorate
  policyTypes: ["Ingress"]
  ingress:
    - from: # every pod of this namespace, and those of Prometheus: put its namespace here
        - podSelector: {}
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports:
        - port: client
    - from:
        - podSelector:
            matchLabels: *labels
      ports:
        - port: peer
