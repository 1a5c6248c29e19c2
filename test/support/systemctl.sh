#!/bin/bash
# A stand-in for systemctl, which machine.ts installs on its machines. It runs the instances of a
# template by their User, StateDirectory, Environment, ExecStart and rules for restarts.
# /root/UNIT.log has an instance's output, and /root/UNIT.ended appears when it is no longer restarted.
set -e
unit=${*: -1}

setting() { sed -n "s/%i/${unit#*@}/g; s/^$1=//p" /etc/systemd/system/"${unit%@*}@.service"; }

supervise() {
  local code user state
  user=$(setting User) state=/var/lib/$(setting StateDirectory)
  # Like systemd, it changes the owner of the files only if the directory has the wrong one.
  [ "$(stat -c %U "$state")" = "$user" ] || chown -R "$user:" "$state"
  chmod "$(setting StateDirectoryMode)" "$state"
  cd /
  while :; do
    setpriv --reuid "$user" --regid "$user" --clear-groups \
      env -i PATH="$PATH" HOME="$state" $(setting Environment) $(setting ExecStart) &
    echo $! >/root/"$unit.pid"
    wait $! && code=0 || code=$?
    [[ $(setting Restart) == on-failure && " 0 $(setting RestartPreventExitStatus) " != *" $code "* ]] || break
    sleep "$(setting RestartSec)"
  done
  rm /root/"$unit.pid"
  echo $code >/root/"$unit.code"
  mv /root/"$unit.code" /root/"$unit.ended"
}

start() {
  rm -f /root/"$unit.ended"
  supervise </dev/null >>/root/"$unit.log" 2>&1 &
}

stop() {
  kill "$(</root/"$unit.pid")"
  until [ -e /root/"$unit.ended" ]; do sleep 0.1; done
  [ "$(</root/"$unit.ended")" = 0 ]
}

case $* in
  daemon-reload | "enable $unit") ;;
  "is-active --quiet $unit") [ -e /root/"$unit.pid" ] && kill -0 "$(</root/"$unit.pid")" ;;
  "start $unit") start ;;
  "stop $unit") stop ;;
  "restart $unit")
    [ ! -e /root/"$unit.pid" ] || stop
    start
    ;;
  *) exit 1 ;;
esac
