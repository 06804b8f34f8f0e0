// `kv import` cannot read the files of Redis or etcd. Its error prints these shell commands, which convert them to rows.

/** A socket in the current directory, because the default port might belong to a live server with other data. */
const ETCD_SOCKET = "unix://etcd-copy-client:0";

/**
 * Prints every string of a Redis database as a row, with its remaining TTL. cjson copies bytes above 127 unchecked, so
 * such keys and values go in base64, for which Redis has no library.
 */
const REDIS_SCRIPT = String.raw`
local digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
local function digit(n) return digits:byte(math.floor(n) % 64 + 1) end
local function base64(s)
  local n = struct.unpack(">I3", s .. "\0\0")
  return string.char(digit(n / 262144), digit(n / 4096), digit(n / 64), digit(n)):sub(1, #s + 1)
end
local rows = {}
for _, key in ipairs(redis.call("KEYS", "*")) do
  if redis.call("TYPE", key).ok == "string" then
    local ms = redis.call("PTTL", key)
    local row = {ttl = ms ~= -1 and math.max(ms, 1) / 1000 or nil}
    for name, s in pairs({key = key, value = redis.call("GET", key)}) do
      if s:find("[\128-\255]") then row[name .. "64"] = s:gsub("..?.?", base64) else row[name] = s end
    end
    rows[#rows + 1] = cjson.encode(row)
  end
end
return rows`;

/** A socket of its own, because a port might belong to a live server, which the last command would stop. */
const REDIS_CLI = "redis-cli -s redis-copy/socket";

interface RedisFiles {
  /** As the user would type it. */
  readonly file: string;
  /** The name under which a server loads it. */
  readonly name: "dump.rdb" | "appendonly.aof" | "appendonlydir";
}

export function redisAdvice({ file, name }: RedisFiles): string {
  const load = name === "dump.rdb" ? "" : " --appendonly yes";
  return [
    "Start a Redis with a copy of it, and let that write its strings (no hashes, lists or sets) as rows:",
    `  mkdir redis-copy && cp -RL ${file} redis-copy/${name} &&`,
    `    redis-server --dir redis-copy --port 0 --unixsocket socket --loglevel warning${load} &`,
    `  for i in $(seq 600); do ${REDIS_CLI} ping 2>&1 | grep -q PONG && break; sleep 1; kill -0 $! || break; done`,
    `  ${REDIS_CLI} -n 0 --raw eval '${REDIS_SCRIPT.replaceAll("\n", "\n      ")}' 0 > rows.jsonl`,
    `  ${REDIS_CLI} info keyspace`,
    `  ${REDIS_CLI} shutdown nosave && rm -r redis-copy`,
    "Then run kv import rows.jsonl. Non-ASCII data is in key64 and value64, and TTLs restart at the import.",
    "Compare the number of rows with the printed key counts. For a database other than db0, change -n 0.",
  ].join("\n  ");
}

/** Only etcdutl restores snapshots since etcd 3.6, and only etcdctl before 3.5. @param file as the user would type it */
export function etcdAdvice(file: string): string {
  return [
    "Start an etcd with a copy of it, and let that write the keys:",
    `  "$(command -v etcdutl || echo etcdctl)" snapshot restore ${file} --data-dir etcd-copy && {`,
    "    etcd --data-dir etcd-copy --enable-grpc-gateway=false --listen-peer-urls unix://etcd-copy-peer:0 \\",
    `      --listen-client-urls ${ETCD_SOCKET} --advertise-client-urls ${ETCD_SOCKET} &`,
    `    ETCDCTL_ENDPOINTS=${ETCD_SOCKET} ETCDCTL_DIAL_TIMEOUT=2m ETCDCTL_COMMAND_TIMEOUT=2m \\`,
    "      etcdctl get --prefix '' -w json > keys.json",
    "    kill $! && wait $!",
    "    rm -r etcd-copy",
    "  }",
    "Then run kv import keys.json.",
  ].join("\n  ");
}
