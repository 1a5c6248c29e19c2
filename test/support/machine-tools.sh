# Stand-ins for the system tools that the guides use. machine.ts loads them into its shell, where
# $HOME is also the root of the machine's files.

# Services run as the test's user.
useradd() { :; }

# Every package is the build under test.
npm() {
  [[ $* == 'install --global ./plasma-'*.tgz ]]
  printf '#!/bin/sh\nexec "%s" "%s" "$@"\n' "$TEST_NODE" "$TEST_PLASMA" >~/bin/plasma
  chmod +x ~/bin/plasma
}

# Supports `enable --now`, `start` and `stop` of a template's instance. ~/UNIT.log has its output,
# and ~/UNIT.ended appears when it is no longer restarted.
systemctl() {
  local unit=${*: -1}
  case $* in
    "enable --now $unit" | "start $unit")
      rm -f ~/"$unit.ended"
      supervise "$unit" >>~/"$unit.log" 2>&1 &
      ;;
    "stop $unit")
      kill "$(<~/"$unit.pid")"
      until [ -e ~/"$unit.ended" ]; do sleep 0.1; done
      [ "$(<~/"$unit.ended")" = 0 ]
      ;;
    *) return 1 ;;
  esac
}

supervise() {
  local unit=$1 code
  setting() { sed -n "s/%i/${unit#*@}/g; s/^$1=//p" ~/etc/systemd/system/"${unit%@*}@.service"; }
  cd /
  while :; do
    env -i PATH="$PATH" XDG_CACHE_HOME="$XDG_CACHE_HOME" PLASMA_SHARDS="$PLASMA_SHARDS" \
      $(setting Environment) $(setting ExecStart) &
    echo $! >~/"$unit.pid"
    wait $! && code=0 || code=$?
    [[ $(setting Restart) == on-failure && " 0 $(setting RestartPreventExitStatus) " != *" $code "* ]] || break
    sleep "$(setting RestartSec)"
  done
  echo $code >~/"$unit.code"
  mv ~/"$unit.code" ~/"$unit.ended"
}
