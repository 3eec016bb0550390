# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  # Training for ten minutes, then nothing until the 40th, where it continues to the end.
  - interval: 1m
    input_series:
      - {series: 'dlnode_run_completed_steps{run="a", node_name="n1"}', values: "0+10x10 100x29 400+100x6 1000x60"}
      - {series: 'dlnode_run_planned_steps{run="a", node_name="n1"}', values: "1000x120"}
    alert_rule_test:
      - {eval_time: 5m, alertname: DlnodeNoProgress}
      - {eval_time: 19m, alertname: DlnodeNoProgress}
      - eval_time: 21m
        alertname: DlnodeNoProgress
        exp_alerts:
          - exp_labels: {run: a, severity: critical}
            exp_annotations:
              summary: a makes no progress
              description: "No step was completed for ten minutes, and the run is not finished. 'dlnode status' says what the nodes wait for."
      - {eval_time: 42m, alertname: DlnodeNoProgress}
      - {eval_time: 100m, alertname: DlnodeNoProgress} # it is finished

  # All nodes of a run are gone.
  - interval: 1m
    input_series:
      - {series: 'dlnode_run_completed_steps{run="a", node_name="n1"}', values: "0+10x10 stale"}
      - {series: 'dlnode_run_planned_steps{run="a", node_name="n1"}', values: "1000x10 stale"}
    alert_rule_test:
      - eval_time: 25m
        alertname: DlnodeNoProgress
        exp_alerts:
          - exp_labels: {run: a, severity: critical}
            exp_annotations:
              summary: a makes no progress
              description: "No step was completed for ten minutes, and the run is not finished. 'dlnode status' says what the nodes wait for."

  # Run a loses a node at the 5th minute, which comes back after 20 minutes. In run b, a node leaves in order.
  - interval: 1m
    input_series:
      - {series: 'dlnode_run_nodes{run="a", node_name="n1"}', values: "1x54"}
      - {series: 'dlnode_run_standby_nodes{run="a", node_name="n1"}', values: "2x4 1x19 2x30"}
      - {series: 'dlnode_node_members_lost_total{run="a", node_name="n1"}', values: "0x4 1x50"}
      - {series: 'dlnode_run_nodes{run="b", node_name="n1"}', values: "3x4 2x50"}
      - {series: 'dlnode_run_standby_nodes{run="b", node_name="n1"}', values: "0x55"}
      - {series: 'dlnode_node_members_lost_total{run="b", node_name="n1"}', values: "0x55"}
    alert_rule_test:
      - {eval_time: 10m, alertname: DlnodeNodeLost}
      - eval_time: 20m
        alertname: DlnodeNodeLost
        exp_alerts:
          - exp_labels: {run: a, severity: warning}
            exp_annotations:
              summary: a has lost a node that has not come back
              description: "2 nodes continue without it, at lower throughput. 'dlnode explain' shows which node was lost and why."
      - {eval_time: 40m, alertname: DlnodeNodeLost}

  # The nodes of a finished run are in no view.
  - interval: 1m
    input_series:
      - {series: 'dlnode_run_nodes{run="a", node_name="n1"}', values: "3x4 2x4 0x50"}
      - {series: 'dlnode_run_standby_nodes{run="a", node_name="n1"}', values: "0x60"}
      - {series: 'dlnode_node_members_lost_total{run="a", node_name="n1"}', values: "0x4 1x50"}
      - {series: 'dlnode_node_state{run="a", node_name="n1", state="finished"}', values: "0x9 1x50"}
    alert_rule_test:
      - {eval_time: 30m, alertname: DlnodeNodeLost}

  - interval: 1m
    input_series:
      - {series: 'dlnode_node_checkpoint_failures_total{run="a", node_name="n1"}', values: "0x9 2x50"}
      - {series: 'dlnode_node_checkpoint_failures_total{run="a", node_name="n2"}', values: "1x60"}
      - {series: 'dlnode_node_checkpoint_copy_failing{run="a", node_name="n1"}', values: "0x9 1x20 0x30"}
    alert_rule_test:
      - {eval_time: 9m, alertname: DlnodeCheckpointsFail}
      - eval_time: 12m
        alertname: DlnodeCheckpointsFail
        exp_alerts:
          - exp_labels: {run: a, node_name: n1, severity: warning}
            exp_annotations:
              summary: n1 can't write checkpoints of a
              description: "Training continues, but progress is lost if all nodes stop. See the node's log for the cause; often the disk is full."
      - {eval_time: 12m, alertname: DlnodeCheckpointCopiesFail}
      - eval_time: 28m
        alertname: DlnodeCheckpointCopiesFail
        exp_alerts:
          - exp_labels: {run: a, node_name: n1, severity: warning}
            exp_annotations:
              summary: n1 can't copy checkpoints of a to the bucket
              description: "Uploads resume when the bucket is reachable again. 'dlnode status' shows the error."
      - {eval_time: 40m, alertname: DlnodeCheckpointCopiesFail}
