# A training run as a Job: it ends as Complete, and a finished pod stays with its log. Its pods lose their volumes, so
# job.yaml must name a bucket for the checkpoints.
#
#	kubectl create secret generic dlnode --from-literal=secret="$(openssl rand -hex 32)"
#	kubectl create secret generic bucket --from-env-file=bucket.env
#	kubectl apply -k deploy/k8s/job
#	kubectl wait --for=condition=complete job/dlnode --timeout=1h
#
# Copy this directory, or use it as a resource of a kustomization of your own. docs/guides/kubernetes.md has more.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base, indexedjob.yaml]
components: [../base/pod]

# Values of the run. Its name is dlnode and this suffix.
nameSuffix: ""
images:
  - {name: dlnode, newName: dlnode, newTag: latest}
configMapGenerator:
  - name: dlnode
    files: [job.yaml] # the job file
patches:
  - target: {kind: Job}
    patch: |
      # pods
      - {op: replace, path: /spec/completions, value: 3}
      - {op: replace, path: /spec/parallelism, value: 3}
      # for each pod
      - {op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 250m}
      - {op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 2Gi}
      - {op: replace, path: /spec/template/spec/volumes/1/ephemeral/volumeClaimTemplate/spec/resources/requests/storage, value: 5Gi}
      # A pod does not start without a bucket, and a stopped run is not Complete.
      - {op: add, path: /spec/template/spec/containers/0/args/1, value: --ephemeral=/data}
      - {op: add, path: /spec/template/spec/containers/0/args/2, value: --stopped-code=76}
