{{- if (.Values.verticalAutoscaler).enabled }}
{{- range $set := include "shanraq.sets" . | fromJsonArray }}
---
apiVersion: autoscaling.k8s.io/v1
kind: VerticalPodAutoscaler
metadata:
  name: {{ $set.name }}
  labels:
    {{- include "shanraq.labels" $ | nindent 4 }}
spec:
  targetRef: { apiVersion: apps/v1, kind: StatefulSet, name: {{ $set.name }} }
  # It only recommends, because a pod that it evicted could be the writer or the primary.
  updatePolicy: { updateMode: "Off" }
{{- end }}
{{- end }}
