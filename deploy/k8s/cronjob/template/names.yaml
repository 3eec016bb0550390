# The fields of base/names.yaml, at their paths in a CronJob.
nameReference:
  - kind: Service
    version: v1
    fieldSpecs:
      - path: spec/jobTemplate/metadata/labels/app.kubernetes.io\/name
      - path: spec/jobTemplate/spec/template/metadata/labels/app.kubernetes.io\/name
      - path: spec/jobTemplate/spec/template/spec/topologySpreadConstraints/labelSelector/matchLabels/app.kubernetes.io\/name
      - path: spec/jobTemplate/spec/template/spec/subdomain
  - kind: ConfigMap
    version: v1
    fieldSpecs:
      - path: spec/jobTemplate/spec/template/spec/containers/env/value
