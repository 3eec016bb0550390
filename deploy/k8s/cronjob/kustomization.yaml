# A nightly run as a CronJob: each Job learns the new parts of a table, and continues from the checkpoints in a bucket.
#
#	kubectl create secret generic dlnode --from-literal=secret="$(openssl rand -hex 32)"
#	kubectl create secret generic bucket --from-env-file=bucket.env
#	kubectl apply -k deploy/k8s/cronjob
#
# Copy this directory, or use it as a resource of a kustomization of your own. deploy/k8s/README.md has more.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [template]

# Values of the run. Its name is dlnode and this suffix.
nameSuffix: ""
images:
  - {name: dlnode, newName: dlnode, newTag: latest}
configMapGenerator:
  - name: dlnode
    behavior: replace
    files: [job.yaml] # the job file, with the URLs of the table and of the checkpoints
patches:
  - target: {kind: CronJob}
    patch: |
      - {op: replace, path: /spec/schedule, value: "0 3 * * *"}
      # Pods wait for an outage to end. After 23 hours, the Job fails, and the next one continues from its checkpoints.
      - {op: add, path: /spec/jobTemplate/spec/activeDeadlineSeconds, value: 82800}
      # pods; without --expect, the first one could finish a short night alone
      - {op: replace, path: /spec/jobTemplate/spec/completions, value: 2}
      - {op: replace, path: /spec/jobTemplate/spec/parallelism, value: 2}
      - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/0/args/1, value: --expect=2}
      - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/0/args/2, value: --expect-for=2m}
      # for each pod
      - {op: replace, path: /spec/jobTemplate/spec/template/spec/containers/0/resources/requests/cpu, value: 250m}
      - {op: replace, path: /spec/jobTemplate/spec/template/spec/containers/0/resources/limits/memory, value: 2Gi}
      - op: replace
        path: /spec/jobTemplate/spec/template/spec/volumes/1/ephemeral/volumeClaimTemplate/spec/resources/requests
        value: {storage: 5Gi}
  - target: {kind: Job} # only the CronJob creates Jobs
    patch: '{$patch: delete, apiVersion: batch/v1, kind: Job, metadata: {name: any}}'
