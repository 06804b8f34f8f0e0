{{- define "quorate.checkScaleDownScript" -}}
# Only a pod that exists has a DNS name. Without a surplus one, as at the installation, there is nothing to check.
surplus=$(node -e '
  for (let i = {{ int .Values.replicas }}; i < {{ add .Values.replicas 16 }}; i++) {
    const pod = `{{ include "quorate.name" . }}-${i}`;
    require("node:dns").lookup(`${pod}.{{ include "quorate.domain" . }}`, (error) => {
      if (error?.code !== "ENOTFOUND") console.log(pod);
    });
  }')
[ -n "$surplus" ] || exit 0
members=$(kv member ls --output jsonl)
for pod in $surplus; do
  case $members in *"\"id\":\"$pod\""*)
    echo "replicas: {{ int .Values.replicas }} would stop $pod, which is still a member. Run 'kv member rm $pod --wait' first."
    exit 1
  esac
done
{{- end }}

{{- if not (include "quorate.hasClusterAccess" .) }}
{{- $pod := include "quorate.scriptPod" (dict "root" . "script" (include "quorate.checkScaleDownScript" .)) | fromYaml }}
{{- /* The sync that this Job precedes may be the one that creates the Secrets. */}}
{{- range $pod.volumes }}{{ with .secret }}{{ $_ := set . "optional" true }}{{ end }}{{ end }}
{{- $labels := include "quorate.podLabels" (list . "check") }}
# Takes the place of the Helm hook in the output of `helm template`. Argo CD stops the sync if it fails.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "quorate.name" . }}-scale-{{ print $labels (toYaml $pod) | sha256sum | trunc 8 }} # a Job's pod template is immutable
  labels: {{- include "quorate.labels" (list . "check") | nindent 4 }}
  annotations:
    argocd.argoproj.io/hook: PreSync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation,HookSucceeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 600
  template:
    metadata:
      labels: {{- nindent 8 $labels }}
    spec: {{- toYaml $pod | nindent 6 }}
{{- end }}
