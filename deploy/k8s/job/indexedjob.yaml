apiVersion: batch/v1
kind: Job
metadata:
  name: dlnode
  labels: {app.kubernetes.io/name: dlnode}
spec:
  completionMode: Indexed # gives each pod a host name that stays the same when the pod is replaced
  completions: 3
  parallelism: 3
  # The run is finished when one pod has the final model. A pod that has not started by then is not needed any more.
  successPolicy:
    rules: [{succeededCount: 1}]
  backoffLimitPerIndex: 20
  podFailurePolicy:
    rules: # by the exit codes of dlnode; after 1, 134 (a crash) and 137 (out of memory), the pod is replaced
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget}]} # the pod was drained
      - {action: Ignore, onExitCodes: {operator: In, values: [75]}} # LEFT_CODE: the node was asked to leave
      - {action: FailJob, onExitCodes: {operator: In, values: [2, 3, 4, 5]}} # another pod would end in the same way
      - {action: FailJob, onExitCodes: {operator: In, values: [76]}} # dlnode stop has stopped the unfinished run
  template:
    spec:
      restartPolicy: Never
      subdomain: dlnode
      containers:
        - name: dlnode
          env:
            - {name: AFTER_END, value: exit}
            - {name: LEFT_CODE, value: "75"}
          envFrom: # AWS_ACCESS_KEY_ID and the other variables, unless a service account gives access to the bucket
            - secretRef: {name: bucket, optional: true}
      volumes:
        - name: data # as long as the pod is kept, finished or not; a replacement of the pod gets an empty one
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                resources: {requests: {storage: 5Gi}}
---
# A drain never takes the last pod that trains, so that the run does not pause.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dlnode
  labels: {app.kubernetes.io/name: dlnode}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: dlnode}
