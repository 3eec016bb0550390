# Lets Prometheus watch the run: add 'components: [../monitoring]' to a kustomization. It needs the operator of Prometheus, and the
# secret dlnode-watch, for which docs/guides/kubernetes.md has the command.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [networkpolicy.yaml, podmonitor.yaml]
