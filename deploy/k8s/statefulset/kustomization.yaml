# A training run as a StatefulSet, which can be scaled while it trains, by hand or by an autoscaler.
#
#	kubectl create secret generic dlnode --from-literal=secret="$(openssl rand -hex 32)"
#	kubectl apply -k deploy/k8s/statefulset
#	kubectl scale statefulset dlnode --replicas=8
#
# Copy this directory, or use it as a resource of a kustomization of your own. docs/guides/kubernetes.md has more.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../base, statefulset.yaml]
components: [../base/pod]

# Values of the run. Its name is dlnode and this suffix.
nameSuffix: ""
images:
  - {name: dlnode, newName: dlnode, newTag: latest}
replicas:
  - {name: dlnode, count: 3}
configMapGenerator:
  - name: dlnode
    files: [job.yaml] # the job file
patches:
  - target: {kind: StatefulSet}
    patch: |
      # for each pod
      - {op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 250m}
      - {op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 2Gi}
      - {op: replace, path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage, value: 5Gi}
