# Alerts for training runs of dlnode. Load them with rule_files in Prometheus's configuration, and adapt the times to your jobs:
# docs/guides/monitoring.md. 'promtool test rules alerts_test.yaml' tests them.
groups:
  - name: dlnode
    rules:
      # No node has completed a step, or no node answers. An evaluation that takes longer than this alerts, too.
      - alert: DlnodeNoProgress
        expr: |
          max by (run) (last_over_time(dlnode_run_completed_steps[1h])) < max by (run) (last_over_time(dlnode_run_planned_steps[1h]))
          unless max by (run) (changes(dlnode_run_completed_steps[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.run }} makes no progress"
          description: "No step was completed for ten minutes, and the run is not finished. 'dlnode status' says what the nodes wait for."

      - alert: DlnodeNodeLost
        expr: |
          max by (run) (dlnode_run_nodes + dlnode_run_standby_nodes)
          < max by (run) (max_over_time((dlnode_run_nodes + dlnode_run_standby_nodes)[1h:1m]))
          and max by (run) (increase(dlnode_node_members_lost_total[1h])) > 0
          unless max by (run) (dlnode_node_state{state="finished"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.run }} has lost a node that has not come back"
          description: "{{ $value }} nodes continue without it, at lower throughput. 'dlnode explain' shows which node was lost and why."

      - alert: DlnodeCheckpointsFail
        expr: sum by (run, node_name) (increase(dlnode_node_checkpoint_failures_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_name }} can't write checkpoints of {{ $labels.run }}"
          description: "Training continues, but progress is lost if all nodes stop. See the node's log for the cause; often the disk is full."

      - alert: DlnodeCheckpointCopiesFail
        expr: max by (run, node_name) (dlnode_node_checkpoint_copy_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_name }} can't copy checkpoints of {{ $labels.run }} to the bucket"
          description: "Uploads resume when the bucket is reachable again. 'dlnode status' shows the error."
