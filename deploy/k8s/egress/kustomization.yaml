# For a namespace that denies egress by default: add 'components: [../egress]' to a kustomization, or apply
# networkpolicy.yaml once for all runs. In another namespace, this would cut the pods off from buckets and downloads.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [networkpolicy.yaml]
