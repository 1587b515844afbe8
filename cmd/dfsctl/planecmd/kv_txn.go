package planecmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
	"dfs/sched/control"
)

func (x *SubcommandFactory) kvTxnCmd() *cobra.Command {
	c := &cobra.Command{
		Use:   "txn [--if COND]... --then STEP... [--else STEP]...",
		Short: "run a transaction; exit code 7 if its conditions do not hold",
		Long: `Run all --then steps if every --if condition holds, and all --else steps otherwise, as one atomic
transaction.

  COND  KEY=VALUE  KEY!=VALUE  KEY@version=N  KEY@modified<N  KEY@created>N  KEY@absent  KEY@present
  STEP  set KEY=VALUE  |  remove KEY  |  get KEY`,
		Example: `  dfsctl kv txn --if from=5 --then 'set from=4' --then 'set to=6'`,
		Args:    cobra.NoArgs,
	}

	conditions := c.Flags().StringArray("if", nil, "condition; repeatable")
	thenSteps := c.Flags().StringArray("then", nil, "step to run if all conditions hold")
	elseSteps := c.Flags().StringArray("else", nil, "step to run otherwise")
	expiry := addKVExpiryFlags(c)
	peer := x.addPeerFlag(c)

	c.RunE = func(c *cobra.Command, _ []string) error {
		t, err := expiry.newTxn(peer())
		if err != nil {
			return err
		}

		t.If, err = parseEach(*conditions, parseCondition)
		if err != nil {
			return err
		}
		t.Then, err = parseEach(*thenSteps, parseStep)
		if err != nil {
			return err
		}
		t.Else, err = parseEach(*elseSteps, parseStep)
		if err != nil {
			return err
		}

		if len(t.Then)+len(t.Else) == 0 {
			return fault.New("kv txn", fault.Invalid, "a transaction needs at least one step: --then STEP")
		}
		return runTxn(c, t)
	}
	return c
}

func runTxn(c *cobra.Command, t control.KVTxn) error {
	doc, err := callPlane[control.Committed](c, "kv/txn", t)
	if err != nil {
		return err
	}

	err = cli.PrintResult(c, doc, func(w io.Writer) {
		steps := t.Then
		verdict := "hold"
		if !doc.Succeeded {
			steps = t.Else
			verdict = "do not hold"
		}

		fmt.Fprintf(w, "the conditions %s; revision %d\n", verdict, doc.Revision)
		for i, f := range doc.Found {
			if steps[i].Do != "get" {
				continue
			}
			if f == nil {
				fmt.Fprintf(w, "%s\t-\n", cli.Printable(steps[i].Key))
			} else {
				fmt.Fprintf(w, "%s\t%s\n", cli.Printable(f.Key), cli.Printable(string(f.Raw())))
			}
		}
	})

	if err == nil && !doc.Succeeded {
		return cli.Hint(fault.New("kv txn", fault.Conflict, "the conditions do not hold"),
			"read the keys again, and try again with what they are now")
	}
	return err
}

func parseEach[T any](texts []string, parse func(string) (T, error)) (parsed []T, err error) {
	for _, s := range texts {
		v, err := parse(s)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, v)
	}
	return parsed, nil
}

func parseStep(s string) (step control.KVStep, err error) {
	do, rest, _ := strings.Cut(s, " ")
	step = control.KVStep{Do: do, Key: rest}
	switch do {
	case "set":
		key, value, ok := strings.Cut(rest, "=")
		step.Key = key
		step.Value = []byte(value)
		if ok {
			return step, nil
		}
	case "remove":
		step.Do = "delete"
		return step, nil
	case "get", "delete":
		return step, nil
	}
	return step, fault.New("kv txn", fault.Invalid, "%q is not a step: write set KEY=VALUE, remove KEY or get KEY", s)
}

func parseCondition(s string) (cond control.KVIf, err error) {
	errSyntax := fault.New("kv txn", fault.Invalid,
		"%q is no condition: KEY=VALUE, KEY!=VALUE, KEY@version=N, KEY@absent, KEY@present", s)

	if key, ok := strings.CutSuffix(s, "@absent"); ok {
		return control.KVIf{Key: key, Absent: true}, nil
	}
	if key, ok := strings.CutSuffix(s, "@present"); ok {
		return control.KVIf{Key: key, Absent: true, Is: "!="}, nil
	}

	i := strings.IndexAny(s, "=<>")
	if i <= 0 {
		return cond, errSyntax
	}
	cond = control.KVIf{Key: s[:i], Is: s[i : i+1], Value: []byte(s[i+1:])}
	if key, ok := strings.CutSuffix(cond.Key, "!"); ok && cond.Is == "=" {
		cond.Key = key
		cond.Is = "!="
	}

	if key, field, ok := strings.Cut(cond.Key, "@"); ok {
		cond.Key = key
		cond.Field = field
		if _, err := fmt.Sscan(human.StripSeparators(string(cond.Value)), &cond.Number); err != nil {
			return cond, errSyntax
		}
		cond.Value = nil
	}
	return cond, nil
}
