package lock

import (
	"testing"

	"dfs/net/wire/wiretest"
)

func TestTableKeepsItsEncoding(t *testing.T) {
	table := Table{
		Held: []Lock{
			{Owner: Owner{Session: 1, ID: 2}, PID: 300, Write: true, From: 4, End: 9},
			{Owner: Owner{Session: 6, ID: 7}, PID: 8, Whole: true, End: EndOfAll},
		},
		Waits: []Waiter{
			{Lock: Lock{Owner: Owner{Session: 10, ID: 11}, PID: 12, From: 5, End: 6}, ID: 13, Polite: true},
			{Lock: Lock{Owner: Owner{Session: 14, ID: 15}, PID: 16, Write: true, End: 20}, ID: 17},
		},
	}

	wiretest.CheckEncoding(t, "table", table, func(t Table) []byte { return t.Append(nil) }, Decode)
}
