# A fixed number of pools for a cluster that runs elsewhere; keda.yaml scales from zero instead. See docs/containers.md.
# Set your registry in `image`, and create the secret first:
#   kubectl create secret generic troika --from-literal=url=https://… --from-literal=token=…
# If your hosts use a private CA, add --from-file=hosts/authority/ca.pem. Otherwise remove NODE_EXTRA_CA_CERTS.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: troika-pool
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: troika-pool }
  template:
    metadata:
      labels: { app.kubernetes.io/name: troika-pool }
    spec:
      # Set this and DRAIN_MS higher than your longest proving time. On spot nodes, set DRAIN_MS below the notice period instead.
      terminationGracePeriodSeconds: 630
      automountServiceAccountToken: false
      # A service named troika or metrics would set variables that the pool reads.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: pool
          image: troika-pool:0.19.0
          env:
            - { name: TROIKA_URL, valueFrom: { secretKeyRef: { name: troika, key: url } } }
            - { name: TROIKA_TOKEN, valueFrom: { secretKeyRef: { name: troika, key: token } } }
            - { name: WORKER_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NODE_EXTRA_CA_CERTS, value: /etc/troika/ca.pem }
            # Running out of memory kills the entire container, so each pod runs one proof at a time.
            - { name: CONCURRENCY, value: "1" }
            - { name: MAX_PROOFS, value: "1" }
            # Without a CPU limit, Node sees every core on the machine, and a proof uses memory for each one.
            - { name: PROOF_CORES, value: "2" }
            - { name: DRAIN_MS, value: "600000" }
            - { name: METRICS_PORT, value: "9464" }
          ports:
            - { name: metrics, containerPort: 9464 }
          # A rollout continues only after the cluster has accepted the new pool.
          # There is no liveness probe, because restarting a busy pool would lose its proofs.
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
          resources:
            requests: { cpu: "2", memory: 4Gi }
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: home, mountPath: /home/node }
            - { name: tmp, mountPath: /tmp }
            - { name: authority, mountPath: /etc/troika, readOnly: true }
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: authority
          secret: { secretName: troika, optional: true, items: [{ key: ca.pem, path: ca.pem }] }
  volumeClaimTemplates:
    # Undelivered proofs, inputs, proving keys (up to ARTIFACTS_GB), and whatever provers download to the home directory.
    - metadata: { name: home }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 50Gi } }
