package manual

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"dfs/integration/harness"
	"dfs/integration/rules"
	"dfs/net/fspath"
	"dfs/net/testenv"
)

var update = flag.Bool("update", false, "write docs/commands.md anew")

func TestMain(m *testing.M) { harness.Main(m) }

func loadManuals(t *testing.T) (manuals []programManual) {
	t.Helper()
	for _, name := range programNames {
		out, err := exec.Command(harness.Program(name), "manual").Output()
		if err != nil {
			t.Fatal(name, err)
		}
		var manual programManual
		if err := json.Unmarshal(out, &manual); err != nil {
			t.Fatal(name, err)
		}
		manuals = append(manuals, manual)
	}
	return manuals
}

func repoRoot(t *testing.T) string {
	t.Helper()
	dir, err := rules.Root(".")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// loadPages returns the pages of the manual.
func loadPages(t *testing.T) (pages []page) {
	t.Helper()
	root := repoRoot(t)
	files, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"README.md", "ARCHITECTURE.md", "CHANGELOG.md"} {
		files = append(files, filepath.Join(root, name))
	}

	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name, _ := filepath.Rel(root, file)
		pages = append(pages, parsePage(name, string(text)))
	}
	return pages
}

func TestCommandsPageIsCurrent(t *testing.T) {
	file := filepath.Join(repoRoot(t), "docs", "commands.md")
	want := commandsPage(loadManuals(t))
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}

	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Error("docs/commands.md is not what the programs say: make docs")
	}
}

// Every command, flag, exit code, variable and make target on a page exists.
func TestNamesOnPagesExist(t *testing.T) {
	names := newCLINames(loadManuals(t))
	var source strings.Builder
	files, err := rules.ParseTree(repoRoot(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if fspath.IsWithin(f.Dir, "integration") || !f.Test {
			source.Write(f.Source)
		}
		if f.Dir == "sched/slurm" && !f.Test {
			names.addSlurmOptions(f.Source)
		}
	}

	makefile, err := os.ReadFile(filepath.Join(repoRoot(t), "Makefile"))
	if err != nil {
		t.Fatal(err)
	}

	variablePattern := regexp.MustCompile(`\bDFS_[A-Z_]*[A-Z]\b`)
	targetPattern := regexp.MustCompile(`^(?:\$ )?make ([a-z]+)`)
	for _, p := range loadPages(t) {
		for _, line := range p.code() {
			for _, fault := range names.findUnknown(line) {
				t.Errorf("%s: %s (%q)", p.name, fault, line)
			}
			if m := targetPattern.FindStringSubmatch(line); m != nil &&
				!strings.Contains(string(makefile), "\n"+m[1]+":") {
				t.Errorf("%s: there is no make %s", p.name, m[1])
			}
		}

		for _, m := range exitCodePattern.FindAllStringSubmatch(p.text, -1) {
			if !names.codes[m[1]] {
				t.Errorf("%s: no program has exit code %s", p.name, m[1])
			}
		}

		for _, v := range variablePattern.FindAllString(p.text, -1) {
			setting := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(v, "DFS_"), "_", "-"))
			if !names.flags[setting] && !strings.Contains(source.String(), v) {
				t.Errorf("%s: nothing reads %s", p.name, v)
			}
		}
	}
}

// Every setting is documented, and every message of the JSON protocol has an example.
func TestPagesCoverAllSettingsAndMessages(t *testing.T) {
	pages := loadPages(t)
	pageNamed := func(name string) page {
		return pages[slices.IndexFunc(pages, func(p page) bool { return p.name == name })]
	}
	commands := loadManuals(t)[0].Root.Commands
	up := commands[slices.IndexFunc(commands, func(c command) bool { return c.Path == "dfsd up" })]
	for _, f := range up.Flags {
		variable := "DFS_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		if !strings.Contains(pageNamed("docs/configuration.md").text, "| `--"+f.Name+"` | `"+variable+"` |") {
			t.Errorf("docs/configuration.md does not explain --%s and %s", f.Name, variable)
		}
	}

	files, err := filepath.Glob(filepath.Join(repoRoot(t), "sched", "control", "messages_*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var source []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}

	types := regexp.MustCompile(`"([A-Z][A-Z_]+)": `).FindAllSubmatch(source, -1)
	if len(types) < 20 {
		t.Fatalf("only %d messages found", len(types))
	}
	for _, m := range types {
		if !strings.Contains(pageNamed("docs/json-protocol.md").text, fmt.Sprintf("\n> {\"type\": %q", m[1])) {
			t.Errorf("docs/json-protocol.md has no example of %s", m[1])
		}
	}
}

// Prose is wrapped at column 120. Tables and examples cannot be wrapped.
func TestProseLinesFit120Columns(t *testing.T) {
	for _, p := range loadPages(t) {
		for line := range strings.Lines(p.prose) {
			if line = strings.TrimRight(line, "\n"); utf8.RuneCountInString(line) > lineMax &&
				!strings.HasPrefix(line, "|") {
				t.Errorf("%s: longer than %d: %s", p.name, lineMax, line)
			}
		}
	}
}

func TestPageLinksResolve(t *testing.T) {
	for _, p := range loadPages(t) {
		for _, m := range linkPattern.FindAllStringSubmatch(p.prose, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			name := filepath.Join(filepath.Dir(p.name), file)
			if file == "" {
				name = p.name
			}
			if _, err := os.Stat(filepath.Join(repoRoot(t), name)); err != nil {
				t.Errorf("%s: %s: %v", p.name, m[1], err)
				continue
			}
			if anchor != "" && !slices.Contains(headingAnchors(loadPage(t, name)), anchor) {
				t.Errorf("%s: %s has no heading %s", p.name, name, anchor)
			}
		}
	}
}

// headingAnchors returns the link targets of a page's headings.
func headingAnchors(p page) (anchors []string) {
	punctuation := regexp.MustCompile(`[^a-z0-9 _-]`)
	for line := range strings.Lines(p.prose) {
		if head, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " "); ok && strings.HasPrefix(line, "#") {
			anchors = append(anchors, strings.ReplaceAll(
				punctuation.ReplaceAllString(strings.ToLower(strings.TrimSpace(head)), ""), " ", "-"))
		}
	}
	return anchors
}

// The examples work on a real cluster as the pages show them.
func TestExamplesWorkAsPrinted(t *testing.T) {
	testenv.NeedAll(t, "runs the whole manual")
	harness.NeedProgram(t, "python3", "python3")
	// Convert files after a second instead of a minute.
	c := harness.Start(t, 3, harness.Options{Env: []string{"DFS_STRIPE_AFTER=2s"}})
	for _, p := range loadPages(t) {
		if slices.Contains(howToPages, p.name) {
			continue
		}
		if slices.ContainsFunc(p.blocks, func(b block) bool { return b.lang == "console" || b.lang == "protocol" }) {
			t.Run(p.name, func(t *testing.T) { runPage(t, c, p) })
		}
	}
}

// runPage runs the examples of a page in order, in one directory.
func runPage(t *testing.T, c *harness.Cluster, p page) {
	c.WaitHealthy() // copies of files from the last page may still be missing
	dir := t.TempDir()
	peer := c.Peer(1)
	var client *protocolClient
	for _, b := range p.blocks {
		switch {
		case b.file != "":
			if err := os.WriteFile(filepath.Join(dir, filepath.Base(b.file)), []byte(b.text), 0o644); err != nil {
				t.Fatal(err)
			}
		case b.lang == "console":
			for _, s := range b.steps() {
				runStep(t, c, dir, p.name, s)
			}
		case b.lang == "protocol":
			if client == nil {
				client = dialProtocol(t, peer)
			}
			client.runBlock(t, p.name, b)
		}
	}
}

const stepTimeout = time.Minute

// runStep runs one command. The first peer is mounted at ~/dfs.
func runStep(t *testing.T, c *harness.Cluster, dir, page string, s step) {
	t.Helper()
	peer := c.Peer(1)
	plane := peer.PlaneAddress()

	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	places := []string{"~/dfs", peer.Mount, "~/src/dfs", repoRoot(t)}
	cmd := exec.CommandContext(ctx, "bash", "-c", strings.NewReplacer(places...).Replace(s.command))
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "HOME="+dir, "DFS_DATA="+peer.Data, "DFS_PLANE="+plane,
		"PATH="+filepath.Dir(harness.Program("dfsd"))+":"+os.Getenv("PATH"))
	if strings.HasPrefix(s.command, "go ") {
		cmd.Env = append(cmd.Env, goCaches(t)...)
	}
	cmd.WaitDelay = time.Second

	out, err := cmd.CombinedOutput()
	got := strings.ReplaceAll(harness.StripWaitNotices(string(out)), peer.Mount, "~/dfs")
	if err != nil || !matchesOutput(s.want, got) {
		t.Errorf("%s:%d: %s: %v\n%s\nwant\n%s", page, s.line, s.command, err, got, strings.Join(s.want, "\n"))
	}
}

// goCaches returns the variables with which the Go command finds its caches although HOME is another directory.
func goCaches(t *testing.T) (env []string) {
	t.Helper()
	out, err := exec.Command("go", "env", "GOCACHE", "GOMODCACHE").Output()
	caches := strings.Fields(string(out))
	if err != nil || len(caches) != 2 {
		t.Fatal(string(out), err)
	}
	return []string{"GOCACHE=" + caches[0], "GOMODCACHE=" + caches[1]}
}

// matchesOutput reports whether got matches the output on a page: a JSON document, or text.
func matchesOutput(want []string, got string) bool {
	var wantJSON, gotJSON any
	if json.Unmarshal([]byte(strings.Join(want, "\n")), &wantJSON) == nil &&
		json.Unmarshal([]byte(got), &gotJSON) == nil {
		return numberMap(nil).matchValue(wantJSON, gotJSON)
	}
	return len(want) == 0 || matchesLines(want, got)
}

// protocolClient speaks the JSON protocol.
type protocolClient struct {
	conn    net.Conn
	token   string
	numbers numberMap
}

func dialProtocol(t *testing.T, peer *harness.Peer) *protocolClient {
	t.Helper()
	address := peer.PlaneAddress()
	token, err := os.ReadFile(filepath.Join(peer.Data, "plane.token"))
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &protocolClient{conn, strings.TrimSpace(string(token)), numberMap{}}
}

// runBlock sends the messages of a block and checks the answers. "..." in a message stands for the token.
func (c *protocolClient) runBlock(t *testing.T, page string, b block) {
	t.Helper()
	for line := range strings.Lines(b.text) {
		line = strings.TrimSpace(line)
		if message, ok := strings.CutPrefix(line, "> "); ok {
			message = c.numbers.replace(strings.ReplaceAll(message, `"..."`, fmt.Sprintf("%q", c.token)))
			if err := c.send(message); err != nil {
				t.Fatalf("%s: %s: %v", page, line, err)
			}
			continue
		}

		text, ok := strings.CutPrefix(line, "< ")
		if !ok {
			t.Fatalf("%s: %q is neither said nor answered", page, line)
		}
		var want any
		if err := json.Unmarshal([]byte(text), &want); err != nil {
			t.Fatalf("%s: %s: %v", page, line, err)
		}

		got, err := c.receive()
		if err != nil {
			t.Fatalf("%s: %s: %v", page, line, err)
		}
		if !c.numbers.matchValue(want, got) {
			gotJSON, _ := json.Marshal(got)
			t.Errorf("%s: %s\ngot %s", page, line, gotJSON)
		}
	}
}

func (c *protocolClient) send(message string) error {
	c.conn.SetDeadline(time.Now().Add(stepTimeout))
	_, err := c.conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
	return err
}

func (c *protocolClient) receive() (answer any, err error) {
	var size [4]byte
	if _, err := io.ReadFull(c.conn, size[:]); err != nil {
		return nil, err
	}
	return answer, json.NewDecoder(io.LimitReader(c.conn, int64(binary.BigEndian.Uint32(size[:])))).Decode(&answer)
}

// numberMap maps the numbers on a page, from firstPlaceholder on, to the numbers that the cluster chose.
type numberMap map[string]string

const firstPlaceholder = 1001

var longNumberPattern = regexp.MustCompile(`\b\d{4,}\b`)

func (n numberMap) replace(message string) string {
	return longNumberPattern.ReplaceAllStringFunc(message, func(s string) string { return cmp.Or(n[s], s) })
}

// matchNumber reports whether got matches want. The first use of a number on a page defines its value.
func (n numberMap) matchNumber(want, got float64) bool {
	if n == nil || want < firstPlaceholder {
		return want == got
	}
	name, value := fmt.Sprint(int64(want)), fmt.Sprint(int64(got))
	if n[name] == "" {
		n[name] = value
	}
	return n[name] == value
}

// matchValue reports whether got matches want, field by field. "..." stands for any value, and a list with one element
// describes every element.
func (n numberMap) matchValue(want, got any) bool {
	if want == "..." {
		return true
	}
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		if !ok || (n != nil && len(got) != len(want)) { // the page of the protocol shows all fields
			return false
		}
		for name, value := range want {
			if element, found := got[name]; !found || !n.matchValue(value, element) {
				return false
			}
		}
		return true
	case []any:
		got, ok := got.([]any)
		if len(want) == 1 && len(got) > 1 {
			return !slices.ContainsFunc(got, func(element any) bool { return !n.matchValue(want[0], element) })
		}
		return ok && slices.EqualFunc(want, got, n.matchValue)
	}
	if want, ok := want.(float64); ok {
		got, ok := got.(float64)
		return ok && n.matchNumber(want, got)
	}
	return reflect.DeepEqual(want, got)
}
