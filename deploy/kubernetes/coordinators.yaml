# Autoscaled coordinator-only nodes for the members of quorate.yaml. Clients connect to
# http://quorate-coordinators:7080.
#
#   kubectl apply -f deploy/kubernetes/coordinators.yaml

apiVersion: v1
kind: Service
metadata:
  name: quorate-coordinators
  labels: &labels
    app.kubernetes.io/name: quorate-coordinator
spec:
  selector: *labels
  ports:
    - name: client
      port: 7080
      targetPort: client
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: quorate-coordinators
  labels: &labels
    app.kubernetes.io/name: quorate-coordinator
spec:
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
      annotations:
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
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: quorate
          image: quorate:0.6.0
          args: ["serve"]
          env:
            - name: KV_ROLE
              value: coordinator
            - name: KV_PEERS # as in quorate.yaml
              value: quorate-0=quorate-0.quorate-peers:7180,quorate-1=quorate-1.quorate-peers:7180,quorate-2=quorate-2.quorate-peers:7180
            - name: KV_LISTEN
              value: 0.0.0.0:7080
            - name: KV_CLUSTER_ID
              value: quorate
            - name: KV_SECRET
              valueFrom:
                secretKeyRef:
                  name: quorate
                  key: secret
            - name: KV_DRAIN_NOTICE_MS # time for the pod's removal from the Service to reach every machine
              value: "5000"
          ports:
            - name: client
              containerPort: 7080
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
              memory: 512Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
---
# A node can use only one core, so a saturated node uses all of its CPU request.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: quorate-coordinators
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: quorate-coordinators
  minReplicas: 2
  maxReplicas: 10
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: 60
---
# Allows traffic from the coordinators to the members, and from clients to the coordinators.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate-coordinators-to-members
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quorate
  policyTypes: ["Ingress"]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: quorate-coordinator
      ports:
        - port: peer
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate-coordinators
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quorate-coordinator
  policyTypes: ["Ingress"]
  ingress:
    - from: # every pod of this namespace, and those of Prometheus: put its namespace here
        - podSelector: {}
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports:
        - port: client
