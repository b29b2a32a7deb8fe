# A nightly backup to a volume (see docs/backup.md). Set your registry in `image`, and create the secret first:
#   kubectl create secret generic troika-backup --from-env-file=backup.env
apiVersion: batch/v1
kind: CronJob
metadata:
  # The alert TroikaBackupMissing looks for this name.
  name: troika-backup
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A stuck job, such as one whose image cannot be pulled, would block all later backups. Raise this if your backups take longer.
      activeDeadlineSeconds: 82800
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: troika:0.19.0
              args: [backup, /backup, --files-from, $(FILES_FROM)]
              envFrom: [{ secretRef: { name: troika-backup } }]
              resources:
                requests: { cpu: 500m, memory: 1Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backup, mountPath: /backup }
                - { name: home, mountPath: /home/node }
                - { name: authority, mountPath: /etc/troika, readOnly: true }
          volumes:
            - { name: backup, persistentVolumeClaim: { claimName: troika-backup } }
            - { name: home, emptyDir: {} }
            # The pools' secret contains the CA certificate of a self-hosted cluster.
            - name: authority
              secret: { secretName: troika, optional: true, items: [{ key: ca.pem, path: ca.pem }] }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: troika-backup
spec:
  accessModes: [ReadWriteOnce]
  # Allow enough space for two exports and two nights' worth of files.
  resources: { requests: { storage: 100Gi } }
