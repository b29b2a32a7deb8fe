# GPU pools that KEDA scales up from zero, and that exit when idle. See docs/autoscaling.md.
# Set `image`, the trigger's `url` and the name of the circuit, and create the secret first:
#   kubectl create secret generic troika --from-literal=url=https://… --from-literal=token=… --from-literal=metrics-token=…
# `token` needs the prover role. `metrics-token` needs the viewer role, without a circuit limit.
# If your hosts use a private CA, add --from-file=hosts/authority/ca.pem, and make the KEDA operator trust that file too.
# Otherwise remove NODE_EXTRA_CA_CERTS.
apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata:
  name: troika-pool
spec:
  pollingInterval: 15
  maxReplicaCount: 10
  # By default, changing this file would delete the running pools.
  rollout: { strategy: gradual }
  successfulJobsHistoryLimit: 3
  failedJobsHistoryLimit: 10
  # For a self-hosted cluster, add one trigger per host. KEDA skips any that fail, and uses the largest value.
  triggers:
    - type: metrics-api
      authenticationRef: { name: troika }
      metadata:
        url: https://troika.example/metrics
        format: prometheus
        valueLocation: troika_circuit_wanted_slots{circuit="range-v1"}
        # Slots per pod.
        targetValue: "1"
        authMode: bearer
        # In milliseconds. KEDA's default of 3 seconds is too short while a replica is unresponsive.
        timeout: "10000"
  jobTargetRef:
    # KEDA starts another job if one is still needed.
    # Don't set activeDeadlineSeconds, which would stop a pool in the middle of a proof.
    backoffLimit: 0
    template:
      metadata:
        labels: { app.kubernetes.io/name: troika-job }
        # Node autoscalers must not move a pod in the middle of its proof.
        annotations:
          cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
          # On spot nodes, remove this and set the NodePool's consolidationPolicy to WhenEmpty. Otherwise the pod receives no SIGTERM after an interruption notice.
          karpenter.sh/do-not-disrupt: "true"
      spec:
        restartPolicy: Never
        terminationGracePeriodSeconds: 30
        automountServiceAccountToken: false
        enableServiceLinks: false
        tolerations: [{ key: nvidia.com/gpu, operator: Exists, effect: NoSchedule }]
        securityContext:
          runAsNonRoot: true
          fsGroup: 1000
          fsGroupChangePolicy: OnRootMismatch
          seccompProfile: { type: RuntimeDefault }
        containers:
          - name: pool
            # From gpu/Dockerfile.
            image: troika-gpu:0.19.0
            env:
              - { name: TROIKA_URL, valueFrom: { secretKeyRef: { name: troika, key: url } } }
              - { name: TROIKA_TOKEN, valueFrom: { secretKeyRef: { name: troika, key: token } } }
              - { name: WORKER_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
              - { name: NODE_EXTRA_CA_CERTS, value: /etc/troika/ca.pem }
              - { name: CIRCUITS, value: range-v1 }
              - { name: IDLE_EXIT_MS, value: "120000" }
              # Keep this below a spot node's notice period, which can be 15 seconds, so that the pool has time to release its tasks.
              - { name: DRAIN_MS, value: "5000" }
              - { name: SPOOL_DIR, value: /spool }
              - { name: METRICS_PORT, value: "9464" }
            ports:
              - { name: metrics, containerPort: 9464 }
            readinessProbe:
              httpGet: { path: /readyz, port: metrics }
            resources:
              requests: { cpu: "4", memory: 32Gi }
              limits: { memory: 32Gi, nvidia.com/gpu: 1 }
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities: { drop: [ALL] }
            volumeMounts:
              - { name: spool, mountPath: /spool }
              - { name: home, mountPath: /home/node }
              - { name: tmp, mountPath: /tmp }
              - { name: shm, mountPath: /dev/shm }
              - { name: authority, mountPath: /etc/troika, readOnly: true }
        volumes:
          - { name: spool, persistentVolumeClaim: { claimName: troika-spool } }
          # Each pod downloads its own copy of the proving keys.
          - { name: home, emptyDir: {} }
          - { name: tmp, emptyDir: {} }
          # SP1 keeps its guest's memory here, and a pod has only 64 MiB by default. Usage counts toward the pod's memory.
          - { name: shm, emptyDir: { medium: Memory, sizeLimit: 16Gi } }
          - name: authority
            secret: { secretName: troika, optional: true, items: [{ key: ca.pem, path: ca.pem }] }
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: troika
spec:
  secretTargetRef: [{ parameter: token, name: troika, key: metrics-token }]
---
# All pools share this spool, so the next one can deliver a proof left by a terminated pod. The storage class must support ReadWriteMany.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: troika-spool
spec:
  accessModes: [ReadWriteMany]
  resources: { requests: { storage: 20Gi } }
