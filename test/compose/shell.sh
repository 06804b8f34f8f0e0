# A service of the guest with systemd. It runs the commands that guest.ts sends to the second serial port, as root.
export HOME=/root PATH="/mnt/my programs/bin:/usr/sbin:/usr/bin"
exec <>/dev/ttyS1 >&0 2>&1
stty raw -echo
echo "@exit 0"
while read -r encoded; do
  sh -c "umask 077; cd; $(echo "$encoded" | base64 -d)" </dev/null 2>&1
  printf '\n@exit %s\n' $?
done | cat # kv prints no colours into a pipe
