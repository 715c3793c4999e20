"""A Debian machine in QEMU, with a separate data disk and no route to other hosts."""

import json
import os
import re
import shutil
import subprocess

from .server import free_port
from .waiting import until

# Without KVM, everything in the guest is many times slower.
PATIENCE = 900
ADDRESS = "10.0.2.15"
NETWORK = "10.0.2.0/24"
PUBLIC_PORT = 23790

FILES = {
    "etc/hostname": "guest\n",
    "etc/hosts": "127.0.0.1 localhost guest\n",
    "etc/resolv.conf": "",
    # With `nofail`, the mount is not ordered before ordinary services.
    "etc/fstab": "LABEL=data /var/lib/cetcd ext4 nofail,x-systemd.device-timeout=0 0 0\n",
    "etc/systemd/network/guest.network": f"[Match]\nType=ether\n[Network]\nAddress={ADDRESS}/24\nLinkLocalAddressing=no\n",
    # Parsing metrics takes much of an emulated CPU.
    "etc/systemd/system/cetcd.service.d/test.conf": "[Service]\nEnvironment=CETCD_MONITOR_INTERVAL_SECONDS=300\n",
    # Only an explicit flush makes a file survive a power cut.
    "etc/sysctl.d/writeback.conf": "vm.dirty_expire_centisecs = 360000\n",
}
KERNEL_ARGUMENTS = (
    "root=/dev/nvme0n1 rootwait rw rootflags=commit=3600 console=ttyS0 loglevel=3 mitigations=off no_timer_check norandmaps "
    "systemd.show_status=1 systemd.status_unit_format=name systemd.default_timeout_start_sec=600"
)
UNNEEDED = ["getty.target", "timers.target", "e2scrub_reap.service", "ldconfig.service"]


class Guest:
    """Builds the disks in `folder` from the tree `base`. `copies` maps paths in the guest to files or folders."""

    def __init__(self, base, folder, copies):
        self.folder = folder
        self.ssh_port = free_port()
        self.public_port = free_port()
        self.process = None
        self.boots = 0
        (self.kernel,) = base.glob("boot/vmlinuz-*")

        tree = folder / "tree"
        subprocess.run(["cp", "-a", base, tree], check=True)
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
        for name, source in {**copies, "root/.ssh/authorized_keys": folder / "key.pub"}.items():
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            subprocess.run(["cp", "-RL", source, tree / name], check=True)
        for name, text in FILES.items():
            (tree / name).parent.mkdir(exist_ok=True)
            (tree / name).write_text(text)

        subprocess.run(["chroot", tree, "systemctl", "--root=/", "-q", "enable", "systemd-networkd"], check=True)
        subprocess.run(["chroot", tree, "systemctl", "--root=/", "-q", "mask", *UNNEEDED], check=True)
        subprocess.run(["mkfs.ext4", "-q", "-d", tree, folder / "root.img", "3G"], check=True)
        subprocess.run(["mkfs.ext4", "-q", "-L", "data", folder / "data.img", "16G"], check=True)
        shutil.rmtree(tree)

    def boot(self):
        self.boots += 1
        ports = {self.ssh_port: 22, self.public_port: PUBLIC_PORT}
        forwards = ",".join(f"hostfwd=tcp:127.0.0.1:{outer}-{ADDRESS}:{inner}" for outer, inner in ports.items())
        accelerator = os.environ.get("CETCD_TEST_ACCELERATOR") or ("kvm" if os.access("/dev/kvm", os.W_OK) else "tcg")

        # The host keeps running during a power cut, so its cache counts as the disk.
        command = (
            f"qemu-system-x86_64 -accel {accelerator} -smp 1 -m 2048 -nodefaults -display none -no-reboot "
            f"-serial file:console-{self.boots}.log -nic user,model=virtio-net-pci,restrict=on,{forwards} "
            "-drive file=root.img,format=raw,cache=unsafe,if=none,id=root -device nvme,drive=root,serial=root "
            "-drive file=data.img,format=raw,cache=unsafe,if=virtio -device virtio-rng-pci"
        )
        arguments = [*command.split(), "-kernel", self.kernel, "-append", KERNEL_ARGUMENTS]
        self.process = subprocess.Popen(arguments, cwd=self.folder, stdin=subprocess.DEVNULL)

        def is_up():
            assert self.process.poll() is None, self.console()
            return "Started ssh.service" in self.console() and self.attempt("mountpoint /var/lib/cetcd").returncode == 0

        until("the guest accepts SSH connections", is_up, PATIENCE, pause=2)

    def console(self):
        """The output of the latest boot, without colours."""
        log = self.folder / f"console-{self.boots}.log"
        return re.sub(r"\x1b\[[0-9;]*[A-Za-z]", "", log.read_text(errors="replace")) if log.exists() else ""

    def attempt(self, script, stdin=""):
        command = (
            f"ssh -F none -i key -p {self.ssh_port} -o BatchMode=yes -o IdentityAgent=none -o LogLevel=ERROR "
            "-o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=known_hosts -o KexAlgorithms=curve25519-sha256 "
            f"-o ControlMaster=auto -o ControlPersist=yes -o ControlPath=ssh-{self.boots} root@127.0.0.1"
        )
        arguments = [*command.split(), f"set -e; {script}"]
        return subprocess.run(arguments, cwd=self.folder, input=stdin, capture_output=True, text=True, timeout=PATIENCE, check=False)

    def run(self, script, stdin=""):
        """Runs a shell script as root, and returns its stdout."""
        done = self.attempt(script, stdin)
        assert done.returncode == 0, f"`{script}` exited with {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def cetcd(self, arguments):
        return json.loads(self.run(f"cetcd {arguments} -o json"))

    def shut_down(self, verb):
        """Runs `systemctl reboot` or `systemctl poweroff`, and waits until QEMU exits."""
        self.attempt(f"systemctl {verb}")
        self.process.wait(PATIENCE)

    def cut_power(self):
        if self.process:
            self.process.kill()
            self.process.wait()
