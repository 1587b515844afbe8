package runner

import (
	"os"
	"strings"
	"testing"
	"time"

	"dfs/net/testenv"
)

// commonPrograms has a job for each program, and a part of its output. A program counts as installed if its file below
// /usr exists.
var commonPrograms = []struct{ name, file, script, want string }{
	{"R", "bin/Rscript", `Rscript -e 'png("a.png"); plot(1:3); dev.off(); sd(c(0, 7, 14))'`, "[1] 7"},
	{"Octave", "bin/octave-cli", `octave-cli --eval 'x = det([4 1; 1 2]), disp(fileread(
[OCTAVE_HOME "/share/octave/site/m/startup/octaverc"]))'`, "x = 7"},
	{"Matplotlib", "share/matplotlib",
		`python3 -c 'import matplotlib.pyplot as p; p.plot([1]); p.savefig("a.svg")'; cat a.svg`, "</svg>"},
	{"gnuplot", "bin/gnuplot", `gnuplot -e 'set term pngcairo; plot x' | head -c 4`, "PNG"},
	{"Graphviz", "bin/dot", `echo 'digraph {a->b}' | dot -Tpdf | head -c 4`, "%PDF"},
	{"LibreOffice", "bin/lowriter", `echo hi >a.txt; soffice --convert-to pdf a.txt; head -c 4 a.pdf`, "%PDF"},
	{"LaTeX", "bin/pdflatex", `pdflatex '\documentclass{article}\begin{document}hi\end{document}'`, "(1 page"},
	{"Pandoc", "bin/pandoc", `echo '*hi*' | pandoc -o a.docx; pandoc a.docx`, "<em>hi"},
	{"groff", "bin/groff", `printf '.TH A 1\nhi\n' | groff -ww -man -Tascii 2>&1 | head -n 1`, "A(1)"},
	{"Ghostscript", "bin/gs", `gs -q -sDEVICE=pdfwrite -o a.pdf -c '/UniJIS-UTF16-H /CMap findresource pop
/Times-Roman 9 selectfont 9 9 moveto (hi) show showpage'; head -c 4 a.pdf`, "%PDF"},
	{"paperconf", "bin/paperconf", `test "$(paperconf)" = "$(grep -v '^#' /etc/papersize)" && echo same`, "same"},
	{"DocBook", "share/xml/docbook/schema/dtd/4.5", `echo '<!DOCTYPE para PUBLIC
"-//OASIS//DTD DocBook XML V4.5//EN" "none.dtd"><para>hi</para>' | xmllint --nonet --valid -`, "<para>hi"},
	{"Aspell", "lib/aspell/en.multi", `echo right wronk | aspell -l en list`, "wronk"},
	{"Tesseract", "bin/tesseract", `(echo P4 80 80; head -c 800 /dev/zero) | tesseract - - hocr`, "ocr_page"},
	{"ImageMagick", "bin/convert-im6", `convert-im6 label:hi a.png; convert-im6 -list policy`, "policy.xml"},
	{"ExifTool", "bin/exiftool", `exiftool -Title=hi a.xmp; exiftool -S a.xmp`, "Title: hi"},
	{"FFmpeg", "bin/ffmpeg", `ffmpeg -f lavfi -i color=d=0.1,drawtext=text=hi -threads 1 a.mp4`, "h264"},
	{"SoX", "bin/sox", `sox -n a.flac synth 1 sine; soxi a.flac`, "FLAC"},
	{"git LFS", "bin/git-lfs", `git init -q; git lfs track '*.b'; echo x >a.b; git add .; git show :a.b`, "oid sha256"},
	{"Mercurial", "bin/hg", `hg config web.cacerts`, "/etc/ssl"},
	{"Maven", "bin/mvn", `echo '<project><modelVersion>4.0.0</modelVersion><groupId>a</groupId>
<artifactId>a</artifactId><version>1</version></project>' >pom.xml
mvn -B -o validate; test ! -e /etc/maven/settings.xml`, "BUILD SUCCESS"},
	{"Gradle", "bin/gradle", `echo 'task a { doLast { println 6 * 7 } }' >build.gradle
gradle -g . --no-daemon --offline a`, "42"},
	{"PHP", "bin/php", `php -m`, "ctype"},
	{"clang", "bin/clang", `echo 'int main() { return 7; }' >a.c; clang a.c; ./a.out || echo "code $?"`, "code 7"},
	{"Open MPI", "bin/mpirun.openmpi", `test "$(mpirun.openmpi --oversubscribe -n 2 echo hi 2>&1 | xargs)" = "hi hi"
echo clean`, "clean"},
	{"mpi4py", "lib/python3/dist-packages/mpi4py", `mpirun --oversubscribe -n 2 python3 -c 'from mpi4py import MPI
MPI.COMM_WORLD.bcast(bytes(4 << 20))' >log 2>&1; cat log; test ! -s log; echo clean`, "clean"},
	{"lscpu", "bin/lscpu", `lscpu`, "Core(s) per"},
}

func TestCommonDistributionProgramsRunInSandbox(t *testing.T) {
	testenv.NeedAll(t, "it starts large programs")
	r := startSandboxRunner(t)
	env := ProgramEnvironment{Env: []string{"PATH=/usr/bin:/bin"}, Dir: "/tmp"} // files in the home would be a failure
	env.Hostname = "peer-task-1"
	if os.Getuid() == 0 {
		env.As = &Identity{UID: 54321, GID: 54321} // its account is on another machine
	}
	for _, program := range commonPrograms {
		t.Run(program.name, func(t *testing.T) {
			if _, err := os.Stat("/usr/" + program.file); err != nil {
				t.Skip("it is not installed")
			}
			var output syncBuffer
			outcome := runJob(t, r, Job{
				Command:            []string{"sh", "-ec", program.script},
				Stdout:             &output,
				Stderr:             &output,
				ProgramEnvironment: env,
				Limits:             Limits{Time: 5 * time.Minute},
			})
			if outcome.ExitCode != 0 || !strings.Contains(output.String(), program.want) {
				t.Errorf("%+v\n%.1000s", outcome, output.String())
			}
		})
	}
}

func TestJavaFitsItsHeapToTheTask(t *testing.T) {
	testenv.NeedAll(t, "it starts a large program")
	if _, err := os.Stat("/usr/bin/java"); err != nil {
		t.Skip("it is not installed")
	}
	got, outcome := runForOutput(t, startWholeSandboxRunner(t), Job{
		Limits:  Limits{Memory: 1 << 30},
		Command: []string{"/usr/bin/java", "-XX:+PrintCommandLineFlags", "-XshowSettings:system", "-version"},
	})
	if !strings.Contains(got, "MaxHeapSize=268435456") || outcome.ExitCode != 0 {
		t.Errorf("%+v\n%s", outcome, got)
	}
}

func TestTaskSeesOnlyItsOwnCgroupLimits(t *testing.T) {
	const script = `cd /sys/fs/cgroup
		for file in memory.max memory/memory.limit_in_bytes; do
			test -e $file && cat $file && echo 1000000000 2>&- >$file
		done
		mkdir own memory/own 2>&-
		find . -name cgroup.procs | xargs grep -Lx $$
		grep -v ':/$' /proc/self/cgroup
		cat /sys/devices/system/cpu/cpu0/crash_notes 2>&-
		cat /sys/devices/system/cpu/online memory.max memory/memory.limit_in_bytes 2>&-`
	r := startWholeSandboxRunner(t)
	online, _ := os.ReadFile("/sys/devices/system/cpu/online") // a container may lack it
	for _, user := range []*Identity{nil, {UID: 1234, GID: 1234}} {
		got, outcome := runForOutput(t, r, Job{
			Command:            []string{"bash", "-c", script},
			Limits:             Limits{Memory: 64 << 20},
			ProgramEnvironment: ProgramEnvironment{As: user},
		})
		if got != "67108864\n"+string(online)+"67108864\n" {
			t.Errorf("user %v: %+v\n%s", user, outcome, got)
		}
	}
}

func TestTaskEnvironmentHasUserName(t *testing.T) {
	const script = `name=$(id -un 2>/dev/null) || name=${USER:?}; test "$USER" = "$name" && echo "$LOGNAME"`
	withAndWithoutNamespaces(t, func(t *testing.T, r *Runner) {
		users := []*Identity{nil}
		if r.WholeSandbox() {
			users = append(users, &Identity{UID: 54321, GID: 54321})
		}
		for _, user := range users {
			got, outcome := runForOutput(t, r, Job{
				Command:            []string{"sh", "-c", script},
				Trusted:            true,
				ProgramEnvironment: ProgramEnvironment{As: user, Env: []string{"LOGNAME=given"}},
			})
			if got != "given\n" {
				t.Errorf("user %v: %q %+v", user, got, outcome)
			}
		}
	})
}

func TestSandboxHidesHostConfigAndState(t *testing.T) {
	var output syncBuffer
	runJob(t, startSandboxRunner(t), Job{
		Stdout:  &output,
		Command: []string{"ls", "-d", "/etc/passwd", "/etc/shadow", "/etc/apt", "/var/lib/dpkg", "/var/log"},
	})
	if output.String() != "/etc/passwd\n" {
		t.Error(output.String())
	}
}
