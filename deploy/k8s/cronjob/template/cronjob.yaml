apiVersion: batch/v1
kind: CronJob
metadata:
  name: dlnode
  labels: {app.kubernetes.io/name: dlnode}
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid # a Job that is still active delays the next one
  successfulJobsHistoryLimit: 1 # a Job keeps the logs and the volumes of its pods
  failedJobsHistoryLimit: 1
  jobTemplate:
    metadata:
      labels: {app.kubernetes.io/name: dlnode}
    spec: {} # that of the directory job
