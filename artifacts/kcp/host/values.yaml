# Helm values for serving a kcp. Pass this file in addition to your own values. The chart's
# values.yaml describes the Secret kcp and the other settings.
kcp:
  enabled: true
