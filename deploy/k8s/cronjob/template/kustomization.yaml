# The Job of the directory job, as the template of a CronJob. Do not apply this directory alone.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../job, cronjob.yaml]
configurations: [names.yaml]
replacements:
  - source: {kind: Job, fieldPath: spec}
    targets:
      - select: {kind: CronJob}
        fieldPaths: [spec.jobTemplate.spec]
