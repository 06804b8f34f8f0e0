apiVersion: v2
name: quorate
description: A quorum-replicated key-value store
type: application
version: 0.13.0
appVersion: 0.13.0
# For nodeTaintsPolicy and minDomains in topology spread constraints.
kubeVersion: ">=1.27.0-0"
