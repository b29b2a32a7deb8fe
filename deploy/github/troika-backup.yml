# Copies a complete backup to a private R2 bucket every night. Copy this file to .github/workflows.
# See docs/deploy.md.
name: Back up Troika
on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  backup:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with: { node-version: 26, cache: npm }
      - run: npm ci && sudo apt-get update && sudo apt-get install -y rclone
      - run: npx --no-install troika backup "$RUNNER_TEMP/backup"
        env:
          TROIKA_URL: ${{ vars.TROIKA_URL }}
          TROIKA_TOKEN: ${{ secrets.TROIKA_BACKUP_TOKEN }}
      # Each run gets its own directory, so that a cluster that has lost data can't overwrite a good backup.
      - run: rclone copy "$RUNNER_TEMP/backup" "backups:$BUCKET/$(date -u +%Y%m%d-%H%M)"
        env:
          BUCKET: ${{ vars.BACKUP_BUCKET }}
          RCLONE_CONFIG_BACKUPS_TYPE: s3
          RCLONE_CONFIG_BACKUPS_PROVIDER: Cloudflare
          RCLONE_CONFIG_BACKUPS_NO_CHECK_BUCKET: "true"
          RCLONE_CONFIG_BACKUPS_ENDPOINT: ${{ vars.BACKUP_ENDPOINT }}
          RCLONE_CONFIG_BACKUPS_ACCESS_KEY_ID: ${{ secrets.BACKUP_ACCESS_KEY_ID }}
          RCLONE_CONFIG_BACKUPS_SECRET_ACCESS_KEY: ${{ secrets.BACKUP_SECRET_ACCESS_KEY }}
