# The objects of "dlnode train --kubernetes": the StatefulSet, with pods that get their job, data and secret from that command. It adds
# the name, the image and the resources, and prints the result with --print-manifests.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

resources: [../statefulset]

patches:
  - target: {kind: ConfigMap}
    patch: '{$patch: delete, apiVersion: v1, kind: ConfigMap, metadata: {name: any}}'
  - target: {kind: StatefulSet}
    patch: |
      - op: replace
        path: /spec/template/spec/containers/0/args
        value: [host, keep, --stay, "--health=:7948", "--zone=$(ZONE)", /data/run]
      - op: replace
        path: /spec/template/spec/containers/0/env
        value:
          - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
          - {name: TMPDIR, value: /data}
      - {op: add, path: /spec/template/spec/containers/0/terminationMessagePolicy, value: FallbackToLogsOnError}
      - {op: replace, path: /spec/template/spec/containers/0/volumeMounts, value: [{name: data, mountPath: /data}]}
      - {op: remove, path: /spec/template/spec/volumes}
