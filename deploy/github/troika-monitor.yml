# Fails while the cluster needs attention. Copy this file to .github/workflows. See docs/deploy.md.
name: Monitor Troika
on:
  schedule:
    - cron: "7,22,37,52 * * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  monitor:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with: { node-version: 26, cache: npm }
      - run: npm ci
      - run: npx --no-install troika status --check
        env:
          TROIKA_URL: ${{ vars.TROIKA_URL }}
          TROIKA_TOKEN: ${{ secrets.TROIKA_MONITOR_TOKEN }}
