# Alert routing. By default, alerts appear only in Alertmanager's UI and notify no one. To be notified,
# configure the receivers "page" and "ticket" (https://prometheus.io/docs/alerting/latest/configuration).

route:
  receiver: ticket
  group_by: [alertname, job, namespace]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
  routes:
    - matchers: ['severity="page"']
      receiver: page
      repeat_interval: 1h

inhibit_rules:
  # A node that is down explains the other nodes' alerts about missing replicas and connections.
  - source_matchers: ['alertname=~"KvNodeDown|KvMemberMissing"']
    target_matchers: ['alertname=~"KvPeerDisconnected|KvPeerSuspect|KvPartitionsDegraded"']
    equal: [job, namespace]
  # With static targets, a member that is down fires both alerts.
  - source_matchers: ['alertname="KvNodeDown"']
    target_matchers: ['alertname="KvMemberMissing"']
    equal: [job, namespace]
  # The more severe alert suppresses the other one for the same problem.
  - source_matchers: ['alertname="KvErrorBudgetFastBurn"']
    target_matchers: ['alertname="KvErrorBudgetSlowBurn"']
    equal: [job]
  - source_matchers: ['alertname="KvQuotaFull"']
    target_matchers: ['alertname="KvQuotaNearlyFull"']
    equal: [job, bucket]

receivers:
  - name: page
  - name: ticket
