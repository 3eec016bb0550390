# For OpenShift, which assigns the user of a pod: add 'components: [../openshift]' to a kustomization, or pass user.yaml
# to --kubernetes-patch.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: user.yaml
    target: {kind: Job}
  - path: user.yaml
    target: {kind: StatefulSet}
  - path: cronjob.yaml
    target: {kind: CronJob}
