"""A log for the tests of `tribunal crashes`. Its last argument says how it makes a record durable."""
import ctypes
import json
import mmap
import os
import signal
import socketserver
import sys

address, data, way = sys.argv[1:]
os.chdir(data)
libc = ctypes.CDLL(None, use_errno=True)
RECORD, SIZE = 64, 4096
MS_SYNC = 4


def sync_folder(flags=os.O_RDONLY):
    folder = os.open(".", flags)
    libc.fsync(folder)
    os.close(folder)


def replace_log(text):
    with open("new", "wb") as new:
        new.write(text)
        new.flush()
        os.fsync(new.fileno())
    os.rename("new", "log")


def read_log():
    if way == "attribute":
        return b"".join(os.getxattr("log", name) for name in sorted(os.listxattr("log")) if name.startswith("user."))
    with open("log", "rb") as log:
        return log.read().rstrip(b"\0")


def check_boot_id():
    """Refuses to start if the machine has not booted since the first start."""
    with open("/proc/sys/kernel/random/boot_id") as file:
        boot = file.read().strip()
    if os.path.lexists("boot") and os.readlink("boot") == boot:
        sys.exit("the same boot")
    if not os.path.lexists("boot"):
        os.symlink(boot, "boot")


def check_id():
    """Needs a file that it never syncs. Nobody reads the other one, in which a power failure can leave zeros."""
    if not os.path.exists("id"):
        for name, text in [("id", "0123"), ("layout", "a" * 498), ("layout", "b" * 801)]:
            with open(name, "w") as file:
                file.write(text)
    if os.path.getsize("id") != 4:
        sys.exit("no id")


def write_under_signals():
    """Uses the C library, because Python would hide EINTR. Its handlers have no SA_RESTART."""
    scratch = os.open("../scratch", os.O_WRONLY | os.O_CREAT)
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)
    for _ in range(500):
        if libc.write(scratch, b"x", 1) < 0 or libc.ftruncate(scratch, 0) < 0:
            sys.exit("interrupted")
    signal.setitimer(signal.ITIMER_REAL, 0)


def save(record, at):
    if way in ("msync-unaligned", "msync-renamed"):
        mapped[at:at + RECORD] = record
        libc.msync(ctypes.c_void_p(base + (way == "msync-unaligned")), SIZE - 1, MS_SYNC)
    elif way == "fsync-o-path":
        replace_log(read_log() + record)
        sync_folder(os.O_PATH)
    elif way == "syncfs-elsewhere":
        os.pwrite(file, record, at)
        libc.syncfs(os.open("/proc", os.O_RDONLY))
    elif way == "failed-dsync":
        try:
            os.pwrite(os.open("log", os.O_RDONLY | os.O_DSYNC), record, at)
        except OSError:
            os.pwrite(file, record, at)
    elif way == "splice-dsync":
        reader, writer = os.pipe()
        os.write(writer, record)
        os.splice(reader, os.open("log", os.O_WRONLY | os.O_DSYNC), RECORD, offset_dst=at)
    elif way == "tmpfile":
        new = os.open(".", os.O_TMPFILE | os.O_WRONLY, 0o600)
        os.write(new, read_log() + record)
        os.fsync(new)
        os.link(f"/proc/self/fd/{new}", "new", src_dir_fd=new, follow_symlinks=True)
        os.rename("new", "log")
        sync_folder()
    elif way == "attribute":
        os.setxattr("log", f"user.{at:05}", record)
        os.fsync(file)
    else:
        if way == "passing-file":
            os.mknod("passing")
            os.unlink("passing")
        os.pwrite(file, record, at)
        os.fsync(file)


def recover():
    text = read_log()
    if way == "refuses-zeros" and len(text) < os.path.getsize("log"):
        sys.exit("the log ends in zeros")
    if way == "never-recovers" and text:
        sys.exit("cannot read the log")
    if way == "rewrites-in-place" and text:
        os.ftruncate(file, 0)
        os.pwrite(file, text, 0)
        os.fsync(file)
    if way == "forgets-at-start" and text:
        os.ftruncate(file, 0)
    return text


if way == "io-uring" and libc.syscall(425, 8, ctypes.create_string_buffer(120)) < 0:
    sys.exit("no ring")
if way == "boot-id":
    check_boot_id()
if way == "umask":
    os.umask(0o077)
    os.makedirs("private", exist_ok=True)
    if os.stat("private").st_mode & 0o777 != 0o700:
        sys.exit("others can read the folder")
if way == "own-path":
    # Like many servers, it saves where it lives.
    if not os.path.lexists("home"):
        os.symlink(address + data, "home")
    if os.readlink("home") != address + data:
        sys.exit("moved")
if way == "unsynced-id":
    check_id()
if way == "signals":
    write_under_signals()

if os.path.exists("new"):
    os.unlink("new")
is_new = not os.path.exists("log")
first_name = "new" if is_new and way == "msync-renamed" else "log"
file = os.open(first_name, os.O_RDWR | os.O_CREAT, 0o600)
if way.startswith("msync"):
    os.ftruncate(file, SIZE)
    mapped = mmap.mmap(file, SIZE)
    base = ctypes.addressof(ctypes.c_char.from_buffer(mapped))
os.fsync(file)
if first_name != "log":
    os.link(first_name, "log")
    os.unlink(first_name)
sync_folder()

text = recover()
end = len(text)
records = [json.loads(line) for line in text.splitlines()]
store = dict(records)


def poll(key, start):
    """Answers with one message at most."""
    messages = list(enumerate(value for of, value in records if of == key))
    if way == "hides-second" and text:
        del messages[1:2]
    if way == "ends-early" and text:
        del messages[1:]
    return [message for message in messages if message[0] >= start][:1]


class Connection(socketserver.StreamRequestHandler):
    def handle(self):
        global end
        for line in self.rfile:
            f, key, value = json.loads(line)
            if f in ("write", "send"):
                save(json.dumps([key, value]).encode().ljust(RECORD - 1) + b"\n", end)
                end += RECORD
                store[key] = value
                records.append([key, value])

            if f == "send":
                answer = sum(of == key for of, _ in records) - 1
            else:
                answer = poll(key, value) if f == "poll" else store.get(key)
            self.wfile.write(json.dumps({"ok": answer}).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


Server((address, 7000), Connection).serve_forever()
