import type { KvCommand } from "./kv-command.ts";
import type { Shell } from "./shell.ts";

type AddCommand = (program: KvCommand, shell: Shell) => void;
type Group = Readonly<Record<string, () => Promise<AddCommand>>>;

/**
 * The top-level commands under their headings, in the order of the help: the most used first. Each is loaded on demand,
 * because loading them all takes longer than a `kv get`.
 */
export const COMMAND_GROUPS: Readonly<Record<string, Group>> = {
  "Keys:": {
    get: async () => (await import("./commands/values/get.ts")).addGet,
    put: async () => (await import("./commands/values/put.ts")).addPut,
    del: async () => (await import("./commands/values/del.ts")).addDel,
    touch: async () => (await import("./commands/values/touch.ts")).addTouch,
    incr: async () => (await import("./commands/values/incr.ts")).addIncr,
    txn: async () => (await import("./commands/values/txn.ts")).addTxn,
    watch: async () => (await import("./commands/watch.ts")).addWatch,
    ls: async () => (await import("./commands/ls.ts")).addLs,
    import: async () => (await import("./commands/import.ts")).addImport,
    export: async () => (await import("./commands/export.ts")).addExport,
  },
  "History:": {
    history: async () => (await import("./commands/history/history.ts")).addHistory,
    rollback: async () => (await import("./commands/history/rollback.ts")).addRollback,
    "purge-history": async () => (await import("./commands/history/purge.ts")).addPurgeHistory,
  },
  "Locks and discovery:": {
    lock: async () => (await import("./commands/leases/lock.ts")).addLock,
    elect: async () => (await import("./commands/leases/elect.ts")).addElect,
    register: async () => (await import("./commands/leases/register.ts")).addRegister,
    discover: async () => (await import("./commands/leases/discover.ts")).addDiscover,
  },
  "Cluster:": {
    status: async () => (await import("./commands/status.ts")).addStatus,
    top: async () => (await import("./commands/top.ts")).addTop,
    repair: async () => (await import("./commands/repair.ts")).addRepair,
    compact: async () => (await import("./commands/compact.ts")).addCompact,
    key: async () => (await import("./commands/key/key.ts")).addKeyCommands,
    bucket: async () => (await import("./commands/bucket/bucket.ts")).addBucketCommands,
    member: async () => (await import("./commands/member.ts")).addMemberCommands,
    plan: async () => (await import("./commands/plan.ts")).addPlanCommands,
    upgrade: async () => (await import("./commands/upgrade.ts")).addUpgradeCommands,
    backup: async () => (await import("./commands/backup/backup.ts")).addBackupCommands,
    mirror: async () => (await import("./commands/bucket/mirror.ts")).addMirrorCommands,
    debug: async () => (await import("./commands/debug/debug.ts")).addDebugCommands,
  },
  "Nodes:": {
    dev: async () => (await import("./commands/dev.ts")).addDev,
    init: async () => (await import("./commands/provision/init.ts")).addInit,
    install: async () => (await import("./commands/provision/install.ts")).addInstall,
    serve: async () => (await import("./commands/serve.ts")).addServe,
    cert: async () => (await import("./commands/provision/cert.ts")).addCertCommands,
    rotate: async () => (await import("./commands/provision/rotate.ts")).addRotate,
    user: async () => (await import("./commands/user.ts")).addUserCommands,
    "proxy-config": async () => (await import("./commands/proxy-config.ts")).addProxyConfig,
  },
  "Tests:": {
    test: async () => (await import("./commands/test/test.ts")).addTestCommands,
    check: async () => (await import("./commands/check.ts")).addCheck,
  },
  "This program:": {
    config: async () => (await import("./commands/config.ts")).addConfigCommands,
    profile: async () => (await import("./commands/profile.ts")).addProfileCommands,
    completion: async () => (await import("./commands/completion.ts")).addCompletion,
    version: async () => (await import("./commands/version.ts")).addVersion,
  },
};
