{{- if include "shanraq.external" . }}
{{- $external := .Values.postgres.external }}
# Creates and freezes the journal's partitions, so that no node needs the owner's password.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: shanraq-maintenance
  labels:
    {{- include "shanraq.labels" . | nindent 4 }}
spec:
  schedule: "*/5 * * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 0
      ttlSecondsAfterFinished: 3600
      template:
        metadata:
          labels: {{ merge (include "shanraq.selector" "maintenance" | fromYaml) .Values.pods.labels | toJson }}
          annotations: {{ toJson .Values.pods.annotations }}
        spec:
          {{- include "shanraq.podSettings" (list . .Values.pods) | nindent 10 }}
          restartPolicy: Never
          terminationGracePeriodSeconds: 1
          automountServiceAccountToken: false
          containers:
            {{- range until (int (.Values.shards | default 1)) }}
            - name: shard-{{ . }}
              {{- include "shanraq.containerSettings" (list $ nil 10 128) | nindent 14 }}
              command: [/usr/bin/shanraq, node, journal, maintain]
              args:
                - "--url=postgresql://shanraq_owner@{{ join "," $external.hosts }}/shanraq{{ if . }}_{{ . }}{{ end }}{{ with $external.serverName }}?sslmode=verify-full&sslrootcert=/external-postgres/postgres-ca.pem&sslservername={{ . }}{{ end }}"
                - --password-file=/external-postgres/owner
                - --ca-file=/external-postgres/postgres-ca.pem
                {{- with $.Values.archive.settings.prune_after }}
                - {{ printf "--allow-pruning-after=%s" . | quote }}
                {{- end }}
              volumeMounts:
                - { name: external-postgres, mountPath: /external-postgres, readOnly: true }
            {{- end }}
          volumes:
            - { name: external-postgres, secret: { secretName: {{ quote $external.secret }}, defaultMode: 288 } }
{{- end }}
