CREATE TABLE users (
  -- A random value, which is all that the cluster and the Queue learn about the user.
  tag TEXT PRIMARY KEY,
  -- Null once the user is erased. The row stays, so that the sweep can erase whatever a restore revives.
  id TEXT UNIQUE,
  erased_at TEXT
);

CREATE TABLE orders (
  -- Identifies the order in the Queue's messages. AUTOINCREMENT never reuses an erased order's number.
  number INTEGER PRIMARY KEY AUTOINCREMENT,
  tag TEXT NOT NULL REFERENCES users (tag),
  id TEXT NOT NULL,
  circuit TEXT NOT NULL,
  -- The sealed request, as JSON. Only the pools can decrypt it, and it is removed when the order ends.
  request TEXT,
  -- Null until the cluster has accepted the task.
  task_id TEXT,
  -- 'open', 'completed' or 'failed'.
  status TEXT NOT NULL DEFAULT 'open',
  proof TEXT,
  public_inputs TEXT,
  error_code TEXT,
  error TEXT,
  UNIQUE (tag, id)
);
CREATE INDEX orders_by_task ON orders (task_id);
CREATE INDEX open_orders ON orders (number) WHERE status = 'open';

-- The token names and circuits under which a user may have tasks. An erasure must be able to see all of them.
CREATE TABLE submissions (
  tag TEXT NOT NULL REFERENCES users (tag) ON DELETE CASCADE,
  token_name TEXT NOT NULL,
  circuit TEXT NOT NULL,
  PRIMARY KEY (tag, token_name, circuit)
);
