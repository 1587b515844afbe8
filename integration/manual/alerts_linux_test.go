package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// loadAlertRules returns the text of each packaged alert, which begins with its name.
func loadAlertRules(t *testing.T) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repoRoot(t), ".package", "alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(text), "- alert: ")[1:]
}

func TestAlertRulesAdviseCommandsThatExist(t *testing.T) {
	names := newCLINames(loadManuals(t))
	program := regexp.MustCompile(`\b(dfsd|dfsctl)\b`)

	for _, rule := range loadAlertRules(t) {
		alert, _, _ := strings.Cut(rule, "\n")
		if !program.MatchString(rule) {
			t.Errorf("%s advises no command", alert)
		}
		for i, part := range strings.Split(rule, "`") {
			if i%2 == 0 {
				if program.MatchString(part) {
					t.Errorf("%s names a program outside backquotes, where it cannot be checked", alert)
				}
				continue
			}
			for _, fault := range names.findUnknown(part) {
				t.Errorf("%s advises %q: %s", alert, part, fault)
			}
		}
	}
}

func TestAlertRulesCoverTheManualsMainAlerts(t *testing.T) {
	metricName := regexp.MustCompile(`\bdfs_\w+`)
	watched := metricName.FindAllString(strings.Join(loadAlertRules(t), ""), -1)
	_, table, found := strings.Cut(loadPage(t, "docs/scripts.md").text, "| metric | alert when |\n")
	if !found {
		t.Fatal("the manual has no table of alerts")
	}
	table, _, _ = strings.Cut(table, "\n\n")

	for _, name := range metricName.FindAllString(table, -1) {
		if !slices.Contains(watched, name) {
			t.Errorf("no alert rule watches %s", name)
		}
	}
}
