{{- if .Values.coordinators.enabled }}
{{- $name := print (include "quorate.name" .) "-coordinators" }}
{{- $coordinator := list . "coordinator" }}
{{- $values := .Values.coordinators }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "quorate.labels" $coordinator | nindent 4 }}
    quorate/scrape: "true"
spec:
  selector: {{- include "quorate.selector" $coordinator | nindent 4 }}
  ports:
    - name: client
      port: 7080
      targetPort: client
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $coordinator | nindent 4 }}
spec:
  {{- if not $values.autoscaling.enabled }}
  replicas: {{ int $values.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "quorate.selector" $coordinator | nindent 6 }}
  template:
    metadata: {{- include "quorate.nodeMetadata" $coordinator | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 30 # above drainNoticeMs and drainTimeoutMs together
      {{- include "quorate.pod" . | nindent 6 }}
      {{- with $values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: quorate
          args: ["serve"]
          env:
            - name: KV_ROLE
              value: coordinator
            {{- include "quorate.nodeEnv" . | nindent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: client
              containerPort: 7080
          {{- include "quorate.probes" . | nindent 10 }}
          resources: {{- toYaml $values.resources | nindent 12 }}
          {{- include "quorate.nodeContainer" . | nindent 10 }}
      volumes: {{- include "quorate.volumes" $coordinator | nindent 8 }}
{{- if $values.autoscaling.enabled }}
---
# A node can use only one core, so a saturated node uses all of a CPU request of 1.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $coordinator | nindent 4 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ $name }}
  minReplicas: {{ int $values.replicas }}
  maxReplicas: {{ int $values.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: {{ int $values.autoscaling.targetCPUUtilizationPercentage }}
{{- end }}
{{- if $values.disruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $coordinator | nindent 4 }}
spec:
  maxUnavailable: {{ int $values.disruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "quorate.selector" $coordinator | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-to-members
  labels: {{- include "quorate.labels" $coordinator | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.selector" (list . "member") | nindent 6 }}
  policyTypes: ["Ingress"]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "quorate.selector" $coordinator | nindent 14 }}
      ports:
        - port: peer
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "quorate.labels" $coordinator | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.selector" $coordinator | nindent 6 }}
  policyTypes: ["Ingress"]
  ingress: {{- include "quorate.clientIngress" . | nindent 4 }}
{{- end }}
{{- end }}
