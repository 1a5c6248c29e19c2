"""Delays the packets that are routed to a TUN device: lab-delay.py DEVICE MILLISECONDS.

It stands in for netem, which many kernels lack. Node cannot open a TUN device.
"""

import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001

device, delay = sys.argv[1], float(sys.argv[2]) / 1000
tun = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", device.encode(), IFF_TUN_NO_PI))
print("ready", flush=True)

packets = collections.deque()
while True:
    wait = max(0, packets[0][0] - time.monotonic()) if packets else None
    readable = select.select([tun, sys.stdin], [], [], wait)[0]
    if sys.stdin in readable:
        break  # The test has ended.
    if readable:
        packets.append((time.monotonic() + delay, os.read(tun, 2048)))
    while packets and packets[0][0] <= time.monotonic():
        os.write(tun, packets.popleft()[1])
