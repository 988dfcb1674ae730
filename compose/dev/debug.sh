#!/bin/bash
# Connects to a task that waits at breakpoint(), because the image has no telnet: bash debug.sh [PORT]
# Celery's debugger logs its port, and listens only inside the container.
if ! exec 3<>"/dev/tcp/127.0.0.1/${1:-6899}"; then
    echo "error: no task in this container is waiting at breakpoint() on that port" >&2
    exit 1
fi
cat <&0 >&3 &
cat <&3
kill $! 2>/dev/null || true
