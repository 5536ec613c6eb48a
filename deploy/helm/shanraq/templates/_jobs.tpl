{{/* The spec of a job. Takes the root context and the job's kind: check, setup or renewal. */}}
{{- define "shanraq.job" -}}
{{- $root := index . 0 }}
{{- $kind := index . 1 }}
{{- $values := $root.Values }}
{{- $isWitness := include "shanraq.witness" $root }}
{{- $vault := empty $isWitness | ternary $values.keyProvider.vault dict }}
{{- $originVolumes := eq $kind "setup" | ternary (include "shanraq.originVolumes" $root | fromJsonArray) list }}
{{- $podVolumes := eq $kind "check" | ternary (include "shanraq.podSecretVolumes" $root | fromJsonArray) list }}
{{- $login := dict }}
{{- if ne ($vault.auth | default "token") "token" }}
{{- $role := required "keyProvider.vault.role is required with this auth method" $vault.role }}
{{- $login = dict "auth" $vault.auth "role" $role "auth_mount" ($vault.authMount | default $vault.auth) }}
{{- end -}}
# A job that stopped a rollout must not continue it. One whose machine was drained does.
backoffLimit: 0
podFailurePolicy:
  rules:
    - { action: Ignore, onPodConditions: [{ type: DisruptionTarget, status: "True" }] }
template:
  metadata:
    labels: {{ merge (include "shanraq.selector" $kind | fromYaml) $values.pods.labels | toJson }}
    {{- with $values.pods.annotations }}
    annotations: {{ toJson . }}
    {{- end }}
  spec:
    {{- include "shanraq.podSettings" (list $root $values.pods) | nindent 4 }}
    restartPolicy: Never
    terminationGracePeriodSeconds: 1
    {{- if eq $kind "check" }}
    automountServiceAccountToken: false
    {{- else }}
    serviceAccountName: shanraq-setup
    {{- end }}
    containers:
      - name: {{ $kind }}
        {{- include "shanraq.containerSettings" (list $root nil 50 (empty $originVolumes | ternary 256 $values.node.memoryMi)) | nindent 8 }}
        terminationMessagePolicy: FallbackToLogsOnError
        command: [/usr/bin/shanraq, cluster, helm, {{ eq $kind "check" | ternary "check" "setup" }}]
        args:
          - --work-directory=/work
          {{- with include "shanraq.operations" $root | fromJson }}
          - {{ printf "--operations=%s" (toJson .) | quote }}
          {{- end }}
          {{- with $values.rulesVersion }}
          - --rules-version={{ int . }}
          {{- end }}
          {{- if $vault.address }}
          {{- $settings := set (pick $vault "address" "key" "mount") "token_file" "/vault/token" }}
          {{- with $vault.proxy }}{{ $_ := set $settings "proxy" . }}{{ end }}
          {{- if $vault.allowTls12 }}{{ $_ := set $settings "allow_tls12" "true" }}{{ end }}
          {{- with $vault.namespace }}{{ $_ := set $settings "namespace" . }}{{ end }}
          {{- if $vault.privateCa }}{{ $_ := set $settings "ca_file" "/vault/authorities.pem" }}{{ end }}
          - {{ printf "--vault=%s" (merge $settings $login | toJson) | quote }}
          {{- end }}
          {{- if eq $kind "check" }}
          - --keys=/keys
          {{- else }}
          - --revision={{ include "shanraq.revision" $root }}
          - --initial-secrets=/initial
          - --public-certificate=/public
          - {{ printf "--rule-labels=%s" (toJson $values.monitoring.labels) | quote }}
          - --watch-seconds={{ int $values.rollout.watchSeconds }}
          - --timeout-seconds={{ int $values.rollout.timeoutSeconds }}
          {{- end }}
          {{- if eq $kind "renewal" }}
          - --renewal
          {{- end }}
        env:
          - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
          {{- if $values.rollout.acceptChanges }}
          - { name: SHANRAQ_ACCEPT_CHANGES, value: "true" }
          {{- end }}
          - name: TOPOLOGY
            value: {{ include "shanraq.topology" $root | quote }}
          {{- /* Where `lookup` works, Helm has compared the templates, and knows which StatefulSets were deleted. */}}
          {{- if or (ne $kind "check") (not (lookup "v1" "Service" $root.Release.Namespace "")) }}
          - { name: VOLUMES, value: {{ include "shanraq.volumeTemplates" $root | quote }} }
          {{- end }}
        {{- $secrets := dict }}
        {{- if $vault.address }}
          # The key file may name the address or the files of an earlier deployment.
          - { name: SHANRAQ_VAULT_ADDRESS, value: {{ quote $vault.address }} }
          - { name: SHANRAQ_VAULT_PROXY, value: {{ $vault.proxy | default "none" | quote }} }
          - { name: SHANRAQ_VAULT_ALLOW_TLS12, value: {{ $vault.allowTls12 | default false | quote }} }
          - { name: SHANRAQ_VAULT_TOKEN_FILE, value: /vault/token }
          {{- range $name, $value := $login }}
          - { name: SHANRAQ_VAULT_{{ upper $name }}, value: {{ quote $value }} }
          {{- end }}
          {{- if $vault.privateCa }}
          - { name: SHANRAQ_VAULT_CA_FILE, value: /vault/authorities.pem }
          {{- end }}
        {{- end }}
        {{- if eq $kind "check" }}
        {{- $_ := set $secrets "keys" (dict "secretName" "shanraq-keys" "optional" true) }}
        {{- end }}
        {{- /* The check mounts these too, so that a missing Secret stops a release before it changes anything. */}}
        {{- include "shanraq.external.jobSecret" (list $root $secrets) }}
        {{- with $values.secrets.initial }}{{ $_ := set $secrets "initial" (dict "secretName" .) }}{{ end }}
        {{- with $values.secrets.outbound }}{{ $_ := set $secrets "outbound" (dict "secretName" .) }}{{ end }}
        {{- with $values.api.certificateSecret }}
        {{- $items := list (dict "key" "tls.crt" "path" "certificate.pem") (dict "key" "tls.key" "path" "key.pem") }}
        {{- $_ := set $secrets "public" (dict "secretName" . "items" $items) }}
        {{- end }}
        {{- if $isWitness }}{{ $secrets = pick $secrets "keys" "initial" }}{{ end }}
        volumeMounts:
          - { name: work, mountPath: /work }
          {{- range $podVolumes }}
          - { name: {{ .name }}, mountPath: /{{ .name }}, readOnly: true }
          {{- end }}
          {{- range $originVolumes }}
          - { name: {{ .name }}, mountPath: /{{ .name }} }
          {{- end }}
          {{- range $name, $_ := $secrets }}
          - { name: {{ $name }}, mountPath: /{{ $name }}, readOnly: true }
          {{- end }}
          {{- if $vault.address }}
          - { name: vault, mountPath: /vault, readOnly: true }
          {{- end }}
    volumes:
      - { name: work, emptyDir: { medium: Memory } }
      {{- range concat $originVolumes $podVolumes }}
      - {{ toJson . }}
      {{- end }}
      {{- range $name, $secret := $secrets }}
      - { name: {{ $name }}, secret: {{ set $secret "defaultMode" 288 | toJson }} }
      {{- end }}
      {{- if $vault.address }}
      - {{ include "shanraq.vaultVolume" $vault }}
      {{- end }}
{{- end }}
