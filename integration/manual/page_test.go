package manual

import (
	"regexp"
	"strings"
)

// block is a fenced block of a page.
type block struct {
	line int    // its first line, from 1
	lang string // the first word after the fence
	file string // the second word
	text string
}

// page is a parsed Markdown file.
type page struct {
	name   string // relative to the root of the tree
	text   string
	prose  string // the text without its blocks
	blocks []block
}

func parsePage(name, text string) page {
	p := page{name: name, text: text}
	var prose strings.Builder
	inBlock := false
	lineNumber := 0
	for line := range strings.Lines(text) {
		lineNumber++
		if info, isFence := strings.CutPrefix(strings.TrimSpace(line), "```"); isFence {
			if inBlock = !inBlock; inBlock {
				words := append(strings.Fields(info), "", "")
				p.blocks = append(p.blocks, block{line: lineNumber, lang: words[0], file: words[1]})
			}
			prose.WriteString("\n")
			continue
		}
		if inBlock {
			p.blocks[len(p.blocks)-1].text += line
			line = "\n"
		}
		prose.WriteString(line)
	}
	p.prose = prose.String()
	return p
}

var codeSpanPattern = regexp.MustCompile("`([^`]+)`")

// code returns all lines of code on a page: code spans, and lines of blocks.
func (p page) code() (lines []string) {
	for _, m := range codeSpanPattern.FindAllStringSubmatch(p.prose, -1) {
		lines = append(lines, strings.ReplaceAll(m[1], "\n", " "))
	}
	for _, b := range p.blocks {
		text := strings.ReplaceAll(b.text, "\\\n", " ")
		for line := range strings.Lines(text) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

// step is a command of a console block with its expected output.
type step struct {
	line    int
	command string
	want    []string
}

// steps returns the commands of a console block. A backslash at the end of a line continues the command.
func (b block) steps() (steps []step) {
	continued := false
	lineNumber := b.line
	for line := range strings.Lines(b.text) {
		lineNumber++
		line = strings.TrimRight(line, "\n")
		command, isCommand := strings.CutPrefix(line, "$ ")
		switch last := len(steps) - 1; {
		case continued:
			steps[last].command += "\n" + line
		case isCommand:
			steps = append(steps, step{line: lineNumber, command: command})
		case last >= 0:
			steps[last].want = append(steps[last].want, line)
		}
		continued = (continued || isCommand) && strings.HasSuffix(line, `\`)
	}
	return steps
}

// matchesLines reports whether got matches the lines of want. "..." stands for any text in a line, and alone for any
// lines.
func matchesLines(want []string, got string) bool {
	var b strings.Builder
	b.WriteString(`^`)
	for _, line := range want {
		if line == "..." {
			b.WriteString(`(?:.*\n)*?`)
			continue
		}
		parts := strings.Split(strings.Join(strings.Fields(line), " "), "...")
		for i, part := range parts {
			parts[i] = regexp.QuoteMeta(part)
		}
		b.WriteString(strings.Join(parts, `.*`) + `\n`)
	}
	b.WriteString(`$`)

	var lines strings.Builder // ignore spaces: the width of columns depends on names
	for line := range strings.Lines(got) {
		lines.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return regexp.MustCompile(b.String()).MatchString(lines.String())
}
