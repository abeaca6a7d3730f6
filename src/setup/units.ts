/** Generated from deploy/ by `npm run build:units`. Do not edit. */
export const UNITS = {
  "gyre.service": `# One node under systemd 249 or newer. \`gyre setup\` installs and upgrades this file, so put changes into a drop-in.
#
#   /usr/local/bin/gyre         the single executable (one of a release, or npm run build:node)
#   /etc/gyre/gyre.env          the options, with this machine's private address and the same founders everywhere:
#                                 GYRE_REGION=eu
#                                 GYRE_PEER_TLS=auto
#                                 GYRE_PEER_LISTEN=10.0.0.1:7071
#                                 GYRE_FOUNDERS=http://10.0.0.1:7071,http://10.0.0.2:7071,http://10.0.0.3:7071
#   /etc/gyre/cluster-secret    the same on all nodes: openssl rand -hex 32; mode 0600, owner root
#
# The data is in /var/lib/gyre. The drop-in gyre-user.conf adds a fixed user, and gyre-https.conf HTTPS for clients.
[Unit]
Description=Gyre, a multi-region key-value store
Wants=network-online.target
After=network-online.target time-sync.target
# StateDirectory waits for a disk at /var/lib/gyre. For a dynamic user, that path is a link to one of these.
RequiresMountsFor=%S/private/gyre %S/private/gyre-%i

[Service]
Type=exec
ExecStart=/usr/local/bin/gyre serve
EnvironmentFile=/etc/gyre/gyre.env
Environment=GYRE_DATA=%S/gyre GYRE_LOG_FORMAT=json
Environment=UV_THREADPOOL_SIZE=32
Environment=GYRE_CLUSTER_SECRET_FILE=/run/credentials/%n/cluster-secret
LoadCredential=cluster-secret:/etc/gyre/cluster-secret

# A node exits when it cannot trust its disk. The restart recovers from what is actually stored.
Restart=on-failure
RestartSec=2s
# Invalid options: a restart would not help, and the error should stay the last line in the log.
RestartPreventExitStatus=2
# The data directory was moved or replaced: a restart might create an empty node.
RestartPreventExitStatus=SIGALRM
# On SIGTERM, the node finishes requests in flight and commits.
TimeoutStopSec=20s
LimitNOFILE=65536

# gyre-user.conf overrides this. A node that was installed without that file still finds its data.
DynamicUser=yes
StateDirectory=gyre
StateDirectoryMode=0700
UMask=0077

# Not MemoryDenyWriteExecute: the JavaScript engine compiles at run time.
# Not ProcSubset: it hides the boot id, by which nodes notice that they share a host.
NoNewPrivileges=yes
CapabilityBoundingSet=
AmbientCapabilities=
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
PrivateUsers=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
LockPersonality=yes
RemoveIPC=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged @resources
SystemCallErrorNumber=EPERM

[Install]
WantedBy=multi-user.target
`,
  "gyre-backup.service": `# Scheduled cluster backups. Run it on one machine that reaches the nodes; it need not be a node.
#
#   /usr/local/bin/gyre       the single executable
#   /etc/gyre/backup-token    from: gyre token create backups --allow backup; mode 0600, owner root
#   /etc/gyre/backup.env      mode 0600, owner root:
#                               GYRE_URL=https://a.example:7443,https://b.example:7443
#                               GYRE_CA_FILE=/etc/gyre/https-ca.pem   (only for a private CA; mode 0644)
#                               REPOSITORY=s3://backups/gyre
#                               ENCRYPT_TO=age1...        (the public key; keep the secret one elsewhere)
#                               AWS_ACCESS_KEY_ID=...
#                               AWS_SECRET_ACCESS_KEY=...
#                               AWS_REGION=eu-central-1   (or AWS_ENDPOINT_URL, for other providers)
#                               EVERY=15m                 (the default)
#                               KEEP=30d                  (the default: older restore points are deleted)
[Unit]
Description=Gyre's scheduled backups
Wants=network-online.target
After=network-online.target time-sync.target

[Service]
Type=exec
ExecStart=/usr/local/bin/gyre backup --cluster \${REPOSITORY} --every \${EVERY} --keep \${KEEP} --encrypt-to \${ENCRYPT_TO} --token-file /run/credentials/%n/backup-token --quiet
Environment=EVERY=15m KEEP=30d
EnvironmentFile=/etc/gyre/backup.env
LoadCredential=backup-token:/etc/gyre/backup-token

# A failed backup does not end the command: it is logged, and the next one is tried.
Restart=on-failure
RestartSec=1min
# Invalid options, or a repository that can never work: a restart would not help.
RestartPreventExitStatus=2

# gyre-user.conf overrides this. A directory as repository needs that file, and a drop-in with ReadWritePaths.
DynamicUser=yes
UMask=0077

# Not MemoryDenyWriteExecute: the JavaScript engine compiles at run time.
NoNewPrivileges=yes
CapabilityBoundingSet=
AmbientCapabilities=
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
PrivateUsers=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
ProcSubset=pid
LockPersonality=yes
RemoveIPC=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallFilter=~@privileged @resources
SystemCallErrorNumber=EPERM

[Install]
WantedBy=multi-user.target
`,
  "gyre-cores.conf": `# For a machine that runs with GYRE_CORES: a drop-in for gyre.service. See docs/operations/cores.md.
#
#   /etc/systemd/system/gyre.service.d/10-cores.conf     this file
#
# The unit's process is then a supervisor, and each member has the unit's sandbox and limit of open files.
# The members' sockets are in the data directory.
[Service]
# The supervisor stops its members. systemd kills those that are left.
KillMode=mixed
# If the kernel kills one member for lack of memory, the supervisor restarts it, and the others keep serving.
OOMPolicy=continue
# A member has about 50 threads, and the default limit may be as low as 4,915.
TasksMax=8192
`,
  "gyre-disk@.service": `# Waits until a disk is mounted, whoever mounts it: systemd, ZFS or a script. The instance is the mount point, as
# \`systemd-escape --path\` prints it. \`gyre setup\` installs this file, and for a disk at /var/lib/gyre this drop-in:
#
#   /etc/systemd/system/gyre.service.d/10-disk.conf     [Unit]
#                                                       Requires=gyre-disk@var-lib-gyre.service
#                                                       After=gyre-disk@var-lib-gyre.service
#
# This unit does not stay active, so it runs before every start of the node. That includes automatic restarts, for
# which systemd 254 and later skip assertions.
[Unit]
Description=Wait for Gyre's disk at %f
After=network-online.target time-sync.target
# The timeout below begins after that of /etc/fstab.
RequiresMountsFor=%f
StartLimitIntervalSec=0

# No sandbox: its own mounts could pass for the disk.
[Service]
Type=oneshot
ExecStart=:/bin/sh -c 'mountpoint -q "$1" || echo "No disk is mounted at $1 yet"; until mountpoint -q "$1"; do sleep 1; done' sh %f
TimeoutStartSec=5min
`,
  "gyre-https.conf": `# HTTPS for clients on port 7443: a drop-in for gyre.service. See docs/operations/https.md.
#
#   /etc/systemd/system/gyre.service.d/https.conf     this file
#   the group gyre-https                              groupadd --system gyre-https
#   /etc/gyre/https                                   mode 0750, owner root, group gyre-https; /etc/gyre has 0755
#   /etc/gyre/https/fullchain.pem, privkey.pem        mode 0640, owner root, group gyre-https
#
# The group lets the node read the files, whichever user it has. It reloads them when they change, which it could not
# with LoadCredential: those copies are made once, at the start.
[Service]
SupplementaryGroups=gyre-https
Environment=GYRE_HTTPS_CERT=/etc/gyre/https/fullchain.pem GYRE_HTTPS_KEY=/etc/gyre/https/privkey.pem
`,
  "gyre-user.conf": `# A fixed user with the unit's name: a drop-in for gyre.service, gyre@.service and gyre-backup.service.
#
#   /etc/systemd/system/gyre.service.d/10-user.conf     this file
#   the user gyre                                       useradd --system --user-group --home-dir / --shell /usr/sbin/nologin gyre
#
# Without this file, systemd keeps the data in /var/lib/private, and /var/lib/gyre is only a link. \`gyre setup\` converts
# such a node. The assertions stop systemd from trying that: with a mounted disk, the node would start empty.
[Unit]
AssertPathIsSymbolicLink=!%S/%p
AssertPathIsSymbolicLink=!%S/%p-%i

[Service]
DynamicUser=no
User=%p
`,
};
