"""Has a new kubelet validate the settings with which it would start after `kubeadm upgrade node`.

The module returns the reason in `rejection`, which is empty if the kubelet accepts the settings. It fails
if it gets no clear verdict. `directory` must contain the new kubelet, and also takes the module's temporary files.
"""

import glob
import json
import os
import re
import shutil
import subprocess
from typing import Callable, Dict, List, Tuple

from ansible.module_utils.basic import AnsibleModule

KUBELET_DIR = "/var/lib/kubelet"
KUBEADM_CONFIG = KUBELET_DIR + "/config.yaml"
TIMEOUT_SECONDS = 120

# The kubelet has no dry run. It refuses the last two flags together, after it has validated its settings and before
# it starts anything (run in cmd/kubelet/app/server.go). The first two keep it from needing the node's certificates.
CHECK_FLAGS = ["--cert-dir=/tmp", "--client-ca-file=", "--lock-file=", "--exit-on-lock-contention"]
ACCEPTANCE = "cannot exit on lock file contention"

# These errors are from the same file, except for the panic over a feature gate (SetDefaults_KubeletConfiguration).
REJECTION = re.compile(
    r"failed to (parse kubelet flag|set feature gates|validate kubelet|load kubelet config|merge kubelet configs"
    r"|merge global and in-flight KubeletConfiguration|construct kubelet dependencies)"
    r"|unknown command|initialize logging"
)
SANDBOX_ERROR = re.compile(r"no such file|permission denied|not permitted|read-only file system|no space left")

# The kubelet runs as nobody, without a network, and sees no process, socket or writable file of the node. It needs
# the node's libraries, and the type of its cgroups. The shell remains process 1, so its death ends the kubelet.
UNSHARE = ["unshare", "--mount", "--propagation=private", "--net", "--ipc", "--pid", "--fork", "--kill-child"]
SANDBOX_SCRIPT = """
root=$1
shift
mount -n --bind "$root" "$root"
for dir in /usr /lib /lib64 /sys/fs/cgroup; do
  [ -d $dir ] || continue
  mkdir -p "$root$dir"
  mount -n --bind $dir "$root$dir"
  mount -n -o remount,bind,ro,nosuid,nodev "$root$dir"
done
mkdir -p "$root/proc" "$root/tmp"
mount -n -t proc -o ro proc "$root/proc"
mount -n -t tmpfs -o size=1m tmpfs "$root/tmp"
mount -n -o remount,bind,ro,exec,nosuid,nodev "$root"
chroot --userspec=65534:65534 --groups=65534 "$root" /kubelet "$@" || exit
"""

# The kubelet parses quantities only after it has reached its runtime, so this module reads them from the kubelet's log,
# which has the result of the configuration, the drop-ins and the flags. That is JSON up to 1.36, and then YAML.
LOG_FLAGS = ["--logging-format=text", "--v=5"]
LOGGED_SETTINGS = re.compile(r'"(?:Effective )?KubeletConfiguration" config(?:uration)?=<\n(.*?)\n >', re.DOTALL)

# These follow ParseQuantity in k8s.io/apimachinery, ParseDuration and ParseFloat in Go, and pkg/kubelet/eviction/api.
QUANTITY = re.compile(r"(?P<number>[+-]?[0-9]*(?:\.(?P<fraction>[0-9]*))?)(?P<suffix>[KMGTPE]i|[eE][+-]?[0-9]+|[numkMGTPE]?)")
DECIMAL_EXPONENTS = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
DURATION = re.compile(r"\+?(0|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h))+)")
PERCENTAGE = re.compile(r"([+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?)%+")
SIGNALS = [
    "memory.available", "allocatableMemory.available", "pid.available", "nodefs.available", "nodefs.inodesFree",
    "imagefs.available", "imagefs.inodesFree", "containerfs.available", "containerfs.inodesFree",
]
RESOURCES = ["cpu", "memory", "ephemeral-storage", "pid"]

# Settings holds the maps of a kubelet's configuration by their names in lowercase. A single value has the key "".
Settings = Dict[str, Dict[str, str]]


class InconclusiveError(Exception):
    """The check has shown neither that the settings are valid nor that they are invalid."""


def check_kubelet(directory: str, version: str, patches: str) -> str:
    """Returns the message with which the kubelet rejects the settings, or an empty string."""
    root = os.path.join(directory, "sandbox")
    os.mkdir(root)
    shutil.copyfile(os.path.join(directory, "kubelet"), os.path.join(root, "kubelet"))
    os.chmod(os.path.join(root, "kubelet"), 0o755)
    output = run_kubelet(root, ["--version"])
    if version not in output.split():
        raise InconclusiveError("the unpacked kubelet does not report %s: %s" % (version, find_error(output)))

    flags, working_dir = read_running_kubelet()
    for flag in list_removed_flags(directory):
        if flag in flags:
            flags.remove(flag)

    config = find_flag(flags, "--config")
    if config:
        config = os.path.join(working_dir, config)
        # kubeadm does not change a configuration that is anywhere else.
        if os.path.realpath(config) == os.path.realpath(KUBEADM_CONFIG):
            config = render_config(directory, patches)
        shutil.copyfile(config, os.path.join(root, "config.yaml"))
        flags.append("--config=/config.yaml")
    drop_ins = find_flag(flags, "--config-dir")
    if drop_ins:
        copy_drop_ins(os.path.join(working_dir, drop_ins), os.path.join(root, "config-dir"))
        flags.append("--config-dir=/config-dir")

    rejection = judge(find_error(run_kubelet(root, flags + CHECK_FLAGS)))
    # This is a second run, because its flags would hide a mistake in the settings of the log.
    return rejection or check_quantities(parse_logged_settings(run_kubelet(root, flags + CHECK_FLAGS + LOG_FLAGS)))


def judge(error: str) -> str:
    if ACCEPTANCE in error:
        return ""
    is_about_check_flag = any(error.endswith("unknown flag: " + flag.split("=")[0]) for flag in CHECK_FLAGS)
    if REJECTION.match(error) and not SANDBOX_ERROR.search(error) and not is_about_check_flag:
        return error
    raise InconclusiveError("the kubelet has ended for another reason: " + error)


def parse_logged_settings(log: str) -> Settings:
    match = LOGGED_SETTINGS.search(log)
    text = re.sub(r"(?m)^\t", "", match.group(1)) if match else ""
    settings: Settings = {}
    if text.startswith("{"):
        for name, value in json.loads(text).items():
            settings[name.lower()] = value if isinstance(value, dict) else {} if value is None else {"": str(value)}
    else:
        # A node may lack a YAML library. The settings of interest are strings, or maps of strings with one on each line.
        entries: Dict[str, str] = {}
        for indent, key, scalar in re.findall(r"(?m)^(  )?(\S.*?):(?: (.*))?$", text):
            if indent:
                entries[key] = unquote(scalar)
            else:
                entries = settings[key.lower()] = {"": unquote(scalar)} if scalar not in ("", "{}") else {}
    if "containerlogmaxsize" not in settings:  # It has a default.
        raise InconclusiveError("the kubelet has not logged its settings in a known form")
    return settings


def unquote(scalar: str) -> str:
    return scalar[1:-1] if scalar.startswith(('"', "'")) else scalar


def check_quantities(settings: Settings) -> str:
    """Returns the first setting on which the kubelet would exit after its validation, or an empty string.

    The rules are those of ParseThresholdConfig, parseResourceList, ParseQOSReserved and parseMaxSize in the kubelet.
    """
    rules: List[Tuple[str, List[str], Callable[[str], bool], str]] = [
        ("evictionHard", SIGNALS, is_threshold, "a positive quantity such as 500Mi, or a percentage"),
        ("evictionSoft", SIGNALS, is_threshold, "a positive quantity such as 500Mi, or a percentage"),
        ("evictionSoftGracePeriod", SIGNALS, is_duration, "a duration such as 1m30s"),
        ("evictionMinimumReclaim", SIGNALS, is_reclaim, "a quantity such as 500Mi, or a positive percentage"),
        ("kubeReserved", RESOURCES, is_amount, "a quantity such as 500Mi or 100m"),
        ("systemReserved", RESOURCES, is_amount, "a quantity such as 500Mi or 100m"),
        ("qosReserved", ["memory"], is_whole_percentage, "a whole percentage up to 100%"),
        ("containerLogMaxSize", [""], is_whole_quantity, "a whole quantity such as 10Mi"),
    ]
    for name, keys, is_valid, expected in rules:
        for key, value in sorted(settings.get(name.lower(), {}).items()):
            if key not in keys:
                return "%s has the key '%s', which is not one of %s" % (name, key, ", ".join(keys))
            is_replaced = name.endswith("Reserved") and key == "cpu" and settings.get("reservedsystemcpus", {}).get("")
            if not is_replaced and not is_valid(value):
                return "%s is '%s', but must be %s" % ((name + " " + key).strip(), value, expected)
    for signal, value in sorted(settings.get("evictionsoft", {}).items()):
        if value not in ("0%", "100%") and signal not in settings.get("evictionsoftgraceperiod", {}):
            return "evictionSoft has %s, but evictionSoftGracePeriod does not" % signal
    return ""


def parse_number(quantity: str) -> float:
    """Returns the number of a quantity without its suffix, or NaN, which fails every comparison."""
    match = QUANTITY.fullmatch(quantity)
    if not quantity or not match:
        return float("nan")
    return float(match.group("number")) if re.search("[0-9]", match.group("number")) else 0


def parse_percentage(value: str) -> float:
    match = PERCENTAGE.fullmatch(value)
    return float(match.group(1) if match else "nan")


def is_threshold(value: str) -> bool:
    return 0 <= parse_percentage(value) <= 100 or parse_number(value) > 0


def is_reclaim(value: str) -> bool:
    return parse_percentage(value) > 0 or is_amount(value)


def is_amount(value: str) -> bool:
    return parse_number(value) >= 0


def is_duration(value: str) -> bool:
    return DURATION.fullmatch(value) is not None


def is_whole_percentage(value: str) -> bool:
    return re.fullmatch(r"\+?[0-9]+%+", value) is not None and parse_percentage(value) <= 100


def is_whole_quantity(value: str) -> bool:
    """Reports whether Quantity.AsInt64 succeeds, which it does not even for 1.5Gi."""
    match = QUANTITY.fullmatch(value)
    if not value or not match:
        return False
    digits, suffix = len(match.group("fraction") or ""), match.group("suffix")
    if suffix.endswith("i"):
        return digits == 0
    return digits <= (DECIMAL_EXPONENTS[suffix] if suffix in DECIMAL_EXPONENTS else int(suffix[1:]))


def read_running_kubelet() -> Tuple[List[str], str]:
    """Returns the flags and the working directory of the node's kubelet. Kubelets in containers do not count."""
    network = os.readlink("/proc/self/ns/net")
    found = set()
    for process in glob.glob("/proc/[0-9]*"):
        try:
            if read_file(process + "/comm") == "kubelet\n" and os.readlink(process + "/ns/net") == network:
                flags = read_file(process + "/cmdline").split("\0")[1:-1]
                found.add((tuple(flags), os.readlink(process + "/cwd")))
        except OSError:
            continue  # The process has ended.
    if len(found) != 1:
        raise InconclusiveError("found %d running kubelets to read the flags from, instead of one" % len(found))
    unique_flags, working_dir = found.pop()
    return list(unique_flags), working_dir


def find_flag(flags: List[str], name: str) -> str:
    """Returns the last value of a flag, or an empty string."""
    value = ""
    for flag, following in zip(flags, flags[1:] + [""]):
        if flag == name:
            value = following
        elif flag.startswith(name + "="):
            value = flag[len(name) + 1:]
    return value


def list_removed_flags(directory: str) -> List[str]:
    """Returns the flags that kubeadm will remove from its own file (RemoveKubeletArgsFromFile in kubeadm)."""
    output = dry_run_kubeadm(directory, "post-upgrade", [])
    match = re.search(r"Would remove unwanted kubelet flags \[(.*?)\]", output)
    if not match:
        return []
    flags = re.findall(r'--[^\s"]+', read_file(os.path.join(KUBELET_DIR, "kubeadm-flags.env")))
    return [flag for flag in flags if flag[2:].split("=")[0] in match.group(1).split()]


def render_config(directory: str, patches: str) -> str:
    """Returns the path of the configuration that kubeadm makes from its ConfigMap and the patches."""
    output = dry_run_kubeadm(directory, "kubelet-config", ["--patches", patches] if patches else [])
    # Up to 1.34, kubeadm chooses the directory of this file itself, but every version prints the content.
    match = re.search(r'Would write file "%s" with content:\n(.*?)^\[' % KUBEADM_CONFIG, output, re.DOTALL | re.MULTILINE)
    if not match:
        raise InconclusiveError("kubeadm has not printed the kubelet's configuration")
    path = os.path.join(directory, "rendered.yaml")
    with open(path, "w", encoding="utf-8") as file:
        file.write(match.group(1))
    return path


def dry_run_kubeadm(directory: str, phase: str, flags: List[str]) -> str:
    """Returns the output of a phase of `kubeadm upgrade node`."""
    output_dir = os.path.join(directory, phase)
    os.mkdir(output_dir)
    # kubeadm applies this file as the last patch, and a dry run looks for it in its own directory.
    instance_config = os.path.join(KUBELET_DIR, "instance-config.yaml")
    if os.path.exists(instance_config):
        shutil.copy(instance_config, output_dir)
    command = ["kubeadm", "upgrade", "node", "phase", phase, "--dry-run"] + flags
    result = run(command, dict(os.environ, KUBEADM_UPGRADE_DRYRUN_DIR=output_dir))
    if result.returncode != 0:
        raise InconclusiveError("%s: %s" % (" ".join(command), " ".join(result.stderr.splitlines()[-3:])))
    if "without a real client" in result.stdout:
        raise InconclusiveError("kubeadm has found no kubeconfig, so it cannot read its ConfigMap")
    return result.stdout


def copy_drop_ins(source: str, target: str) -> None:
    def list_other_files(parent: str, names: List[str]) -> List[str]:
        return [name for name in names if not name.endswith(".conf") and not os.path.isdir(os.path.join(parent, name))]

    shutil.copytree(source, target, ignore=list_other_files)


def run_kubelet(root: str, flags: List[str]) -> str:
    # The directory above the root keeps the node's other users from reading these files.
    subprocess.check_call(["chmod", "-R", "a+rX", root])
    command = UNSHARE + ["sh", "-ec", SANDBOX_SCRIPT, "sandbox", root] + flags
    result = run(command, {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"})
    return result.stdout + result.stderr


def find_error(output: str) -> str:
    """Returns the error with which a kubelet has ended, without its log. The log can be text or JSON."""
    match = re.search(r'"command failed"(?: err=|,"err":)(".*)', output)
    if match:
        try:
            error: str = json.JSONDecoder().raw_decode(match.group(1))[0]
        except ValueError:
            error = match.group(1).strip('"')  # Go has more escape sequences than JSON.
        return error.split(", path: &")[0]
    match = re.search(r'"command failed" err=<\n(.*?)\n >', output, re.DOTALL)
    match = match or re.search(r"^(?:panic|Error): (.*)", output, re.MULTILINE)
    if match:
        return " ".join(match.group(1).split()).split(", path: &")[0]
    return output.strip().split("\n")[-1][:500]


def run(command: List[str], environment: Dict[str, str]) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        encoding="utf-8", errors="replace", timeout=TIMEOUT_SECONDS, check=False,
    )


def read_file(path: str) -> str:
    with open(path, encoding="utf-8", errors="surrogateescape") as file:
        return file.read()


def main() -> None:
    module = AnsibleModule(argument_spec={
        "directory": {"type": "path", "required": True},
        "version": {"type": "str", "required": True},
        "patches": {"type": "str", "default": ""},
    })
    try:
        module.exit_json(changed=False, rejection=check_kubelet(**module.params))
    except subprocess.TimeoutExpired:
        module.fail_json(msg="kubeadm or the kubelet has not ended within %d seconds" % TIMEOUT_SECONDS)
    except (InconclusiveError, OSError, ValueError, subprocess.CalledProcessError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
