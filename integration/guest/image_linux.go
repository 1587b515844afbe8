package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// Kernel is a kernel of Debian 12.
type Kernel struct {
	Version string
	Package string // the package that depends on its latest build
}

// Kernels lists the kernels of the image. Their drivers for NVMe and ext4 are built in, so they need no initrd.
var Kernels = []Kernel{{"6.1", "linux-image-cloud-amd64"}, {"6.12", "linux-image-6.12-cloud-amd64"}}

// User is the guest's ordinary user. Its id is 1000.
const User = "ada"

var packages = []string{"fuse3", "mount", "systemd", "systemd-sysv", "udev", "dbus", "dbus-user-session",
	"libpam-systemd", "kmod", "procps", "python3", "plocate", "iproute2", "curl", "heif-thumbnailer"}

// files are added to the root.
var files = map[string]string{
	"etc/hostname":   "guest\n",
	"etc/hosts":      "127.0.0.1 localhost guest\n",
	"etc/machine-id": "0123456789abcdef0123456789abcdef\n",
	"etc/fstab":      "/dev/vda /given ext4 ro 0 0\n",
	"etc/systemd/system/agent.service": `[Unit]
# No target waits for the agent, and the agent does not wait for a target that dfs could hold up.
DefaultDependencies=no
After=basic.target
StartLimitIntervalSec=0

[Service]
Environment=HOME=/root DFS_PROGRAMS=/given/programs
ExecStart=/given/agent
Restart=always
Delegate=yes

[Install]
WantedBy=multi-user.target
`,
}

// configure runs inside the root. The masked units would only take processor time.
const configure = `useradd --create-home --uid 1000 ` + User + `
for modules in /lib/modules/*; do depmod "${modules##*/}"; done
systemctl enable agent.service
systemctl mask getty.target serial-getty@.service apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer \
	e2scrub_all.timer e2scrub_reap.service fstrim.timer plocate-updatedb.timer systemd-tmpfiles-clean.timer
rm /var/cache/apt/archives/*.deb`

// needTools ends the test if the machine cannot run a guest, and names all that is missing.
func needTools(t testing.TB) {
	t.Helper()
	if runtime.GOARCH != "amd64" || os.Geteuid() != 0 {
		t.Fatal("a guest needs root on an amd64 machine: sudo make test-guest")
	}
	missing := harness.Shell(t, ".", `for tool in debootstrap:debootstrap qemu-system-x86_64:qemu-system-x86 \
		mkfs.ext4:e2fsprogs apt-get:apt dpkg-deb:dpkg make:make; do
		command -v "${tool%:*}" >/dev/null || printf ' %s' "${tool#*:}"; done`)
	if missing != "" {
		t.Fatalf("programs are missing: apt-get install --no-install-recommends%s", missing)
	}
}

// cachedImage returns a directory with the disk root.img, and with vmlinuz-VERSION for each kernel.
func cachedImage(t testing.TB) string {
	t.Helper()
	needTools(t)
	return harness.CachedDir(t, "guest", fmt.Sprint(Kernels, packages, files, configure), func(dir string) {
		root := filepath.Join(t.TempDir(), "root")
		harness.Shell(t, dir, `cp -a "$0" "$1" && chmod 755 "$1" && mkdir "$1/given"`,
			harness.DebianRoot(t, packages...), root)
		unpacked := cachedKernels(t, root)
		harness.Shell(t, unpacked, `cp vmlinuz-* "$0" && cp -a modules "$1/usr/lib/"`, dir, root)
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		harness.Shell(t, dir, `chroot "$0" sh -ec "$1"`, root, configure)
		makeDisk(t, root, filepath.Join(dir, "root.img"))
	})
}

var dependency = regexp.MustCompile(`Depends: (linux-image-\S+)`)

// cachedKernels returns a directory with vmlinuz-VERSION for each kernel, and with their modules. It downloads them
// with lists of its own, and checks them with the keys in root.
func cachedKernels(t testing.TB, root string) string {
	t.Helper()
	return harness.CachedDir(t, "kernels", fmt.Sprint(Kernels), func(dir string) {
		work := t.TempDir()
		const sources = `mkdir -p lists/partial && printf 'deb [signed-by=%s] %s %s main\n' \
			"$0" "$1" bookworm "$0" "$2" bookworm-security >sources.list`
		harness.Shell(t, work, sources, filepath.Join(root, "usr/share/keyrings/debian-archive-keyring.gpg"),
			harness.DebianMirror("Debian"), harness.DebianMirror("Debian-Security"))

		apt := func(program string, args ...string) string {
			return harness.Shell(t, work, `"$0" -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- \
				-o Dir::State::Lists="$PWD/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD" \
				-o Acquire::Languages=none -o APT::Sandbox::User=root "$@"`, append([]string{program}, args...)...)
		}

		apt("apt-get", "update", "--error-on=any")
		for _, k := range Kernels {
			build := dependency.FindStringSubmatch(apt("apt-cache", "depends", k.Package))
			if build == nil || !strings.HasPrefix(build[1], "linux-image-"+k.Version+".") {
				t.Fatalf("the package %s does not lead to Linux %s: %q", k.Package, k.Version, build)
			}
			apt("apt-get", "download", build[1])
			harness.Shell(t, work, `dpkg-deb -x "$0"_*.deb "$1" && mv "$1"/boot/vmlinuz-* "$2/vmlinuz-$1"
				cp -a "$(find "$1" -type d -path '*/lib/modules')" "$2"`, build[1], k.Version, dir)
		}
	})
}

// makeDisk writes a sparse disk image that contains the files of dir.
func makeDisk(t testing.TB, dir, disk string) {
	t.Helper()
	harness.Shell(t, ".", `mkfs.ext4 -q -E lazy_itable_init=0 -d "$0" "$1" 8G`, dir, disk)
}
