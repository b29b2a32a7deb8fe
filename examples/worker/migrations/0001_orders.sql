CREATE TABLE users (
  -- A random value, which is all that the cluster and the Queue learn about the user.
  tag TEXT PRIMARY KEY,
  -- Null once an erasure has succeeded. The row stays, so that a task which appears later is erased too.
  id TEXT UNIQUE,
  erased_at TEXT,
  -- The cron erases the user's tasks until it succeeds after this time, when no submission can still be in flight.
  erase_until TEXT
);
CREATE INDEX erasures ON users (tag) WHERE erase_until NOT NULL;

CREATE TABLE orders (
  tag TEXT NOT NULL REFERENCES users (tag),
  id TEXT NOT NULL,
  -- The input's fingerprint, which tells a repeated request from a different one.
  hash TEXT NOT NULL,
  task_id TEXT UNIQUE,
  -- 'open', 'completed', 'failed', or 'lost' if the caller must send the order again.
  status TEXT NOT NULL DEFAULT 'lost',
  -- JSON with the circuit, the proof, its public inputs and its calldata, or with an error code.
  result TEXT NOT NULL DEFAULT '{}',
  -- When the cron stops retrying a task that keeps failing.
  retry_until TEXT,
  PRIMARY KEY (tag, id)
);
CREATE INDEX open_orders ON orders (task_id) WHERE status = 'open';
