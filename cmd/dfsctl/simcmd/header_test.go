package simcmd

import (
	"reflect"
	"strings"
	"testing"

	"dfs/cmd/internal/cli"
)

// A table with a header is the same problem as the plain trace.
func TestTableWithHeaderEqualsPlainTrace(t *testing.T) {
	const bank = "total 6 4\nprocess P0 max 5 3 allocated 1 1\nprocess P1 max 3 2 allocated 2 0\n"
	for _, c := range []struct {
		args, plain string
		tables      []string
	}{
		{"sched --discipline priority", "P1 0 10 3\nP2 0 1 1", []string{
			"id,burst,priority\nP1,10,3\nP2,1,1\n",
			"Priority;Duration;PID\n3;10;P1\n1;1;P2",
			"Process  Burst Time (ms)  Priority\nP1 10 3\nP2 1 1",
			"Process #,BurstTime,Priority (1 is low)\nP1,10,3\nP2,1,1",
			"id,deadline,burst,priority\nP1,20,10,3\nP2,9,1,1",
			"| PID | BT | Priority |\n|---|--:|---|\n| P1 | 10 | 3 |\n| P2 | 1 | 1 |",
		}},
		{"sched", "P1 2 10\nP2 0 1", []string{
			"PID,BT,AT\nP1,10,2\nP2,1,0",
			"PID BT AT CT TAT\nP1 10 2 12 10\nP2 1 0 1 1",
			"Process ID  Waiting Time  Burst Time  Arrival Time\nP1 0 10 2\nP2 0 1 0",
			"\tname\tcpu_burst_ms\tTime of arrival\n0\tP1\t10\t2\n1\tP2\t1\t0",
			"Lab 3\nUnnamed: 0,job,duration,A.T.\n0,P1,10,2\n1,P2,1,0",
			"S.No,Process,Burst,Arrival\n1,P1,10,2\n2,P2,1,0",
			// Release 0.2.0 read these correctly.
			"id,arrival,duration,burst\nP1,2,99,10\nP2,0,99,1",
			"Process,Arrival,Time\nP1,2,10\nP2,0,1",
			"PID AT BT\nP1,2,10\nP2,0,1",
		}},
		{"sched", "P1 1000 1200\nP2 0 1", []string{
			"PID;AT;BT\nP1;1 000;1 200\nP2;0;1", "PID,AT,BT\nP1,1\u00a0000,1\u202f200\nP2,0,1",
			"PID\tAT\tBT\n\tms\tms\nP1\t1 000\t1 200,00\nP2\t0\t1", "id;arrival;burst\nP1;1 000;1 200\nP2;0;1",
			"PID,AT,BT\n-,[s],[s]\nP1,1000,1200\nP2,0,1", "PID AT BT\n(ms) (ms)\nP1 1000 1200\nP2 0 1",
		}},
		{"mem --size 4096", "allocate A 1200", []string{"Process;Size\n;KB\nA;1 200", "Process,Size\n,units\nA,1 200"}},
		{"paging", "1200 7", []string{"Time;Page\nms;\n1;1 200\n2;7"}},
		{"banker", "total 2000 400\nprocess P0 max 1200 300 allocated 1 200", []string{
			"Process;Max A;Max B;Alloc A;Alloc B\n;MB;MB;MB;MB\nP0;1 200;300;1;200\ntotal 2000 400",
		}},
		{"deadlock", "s holds d\nh wants d", []string{"PID,Holds,Wants\ns,d,-\nh,-,d"}},
		{"mem", "allocate A 300\nallocate B 20", []string{
			"Process memory\n\nallocate A 300\nallocate B 20",
			"Process,Size (KB)\nA,300\nB,20", "Memory;Note;PID;Command\n300;x;A;allocate\n20;;B;allocate",
		}},
		{"mem", "allocate A 300\nfree A\ncompact", []string{"size,op,job\n300,allocate,A\n300,free,A\n,compact,"}},
		{"paging --frames 1", "7 0w 1", []string{
			"Time,Page No.,R/W\n1,7,R\n2,0,W\n3,1,R", "write;vpn\n0;7\n1;0\n0;1", "Page replacement\n7 0w 1",
			"page,type\n7,code\n0w,data\n1,code", "Step\tPage No\tAccess\n1\t7\tR\n2\t0\tW\n3\t1\tR",
			"Step, Page No, Access\n1, 7, R\n2, 0, W\n3, 1, R", "Access\n7\n0w\n1", "Request sequence\n7 0w\n1",
		}},
		{"banker", bank, []string{
			"Process,Allocation,Max,Available\nP0,1 1,5 3,3 3\nP1,2 0,3 2,",
			"Process,Allocation,,Max,,Available,\n,A,B,A,B,A,B\nP0,1,1,5,3,3,3\nP1,2,0,3,2,,",
			"Process  Allocation  Max  Available\n  A B  A B  A B\nP0  1 1  5 3  3 3\nP1  2 0  3 2",
			"Max B,Max A,PID,alloc_a,alloc_b,Note\n3,5,P0,1,1,x\n2,3,P1,2,0,y\nAvailable: 3 3",
			"total 6 4\nNeed;Process;Allocated\n(4, 2);P0;(1, 1)\n1,2;P1;2,0",
			"op process max allocated\n" + bank,
		}},
		{"banker", bank + "request P1 1 0\nexit P1", []string{
			"Process,Allocation,Max,Total\nP0,1 1,5 3,6 4\nP1,2 0,3 2,\nrequest P1 1 0\nexit P1",
			"op;amount;pid;max;allocation\ntotal;6 4\nprocess;;P0;5 3;1 1\nprocess;;P1;3 2;2 0\n" +
				"request;1 0;P1\nexit;;P1",
		}},
		{"deadlock", "A holds R\nA wants S\nB holds S\nB wants R", []string{
			"Lock,Thread,Action\nR,A,holds\nS,A,wants\nS,B,holds\nR,B,wants",
			"Process resource states\n\nA holds R\nA wants S\nB holds S\nB wants R",
			"Process,Holds,Waits for\nA,R,S\nB,S,R",
		}},
		{"deadlock", "thread holds lock\nprocess wants lock",
			[]string{"PID,Wants,Holds\nthread,-,lock\nprocess,lock,"}},
		{"deadlock", "R has 3\nA holds R 2", []string{"count,resource,op,pid\n3,R,has,\n2,R,holds,A"}},
		{"ipc", "A enter\nA wait full", []string{
			"Condition,Thread,Operation\n,A,enter\nfull,A,wait", "Condition\tThread\tCall\n\tA\tenter\nfull\tA\twait",
		}},
		{"ipc --object posix", "S send a 1\nS send b 5\nR receive", []string{
			"priority,message,op,pid,note\n1,a,send,S,x\n5,b,send,S,\n,,receive,R,",
			"who,verb,what,n\nS,send,a,1\nS,send,b,5\nR,receive",
		}},
		{"ipc --object sysv", "S send abc 2\nR receive -2 1 truncate", []string{
			"type,buffer,truncate,text,call,who\n2,,,abc,send,S\n-2,1,yes,,receive,R",
		}},
		{"redundancy --peers 4 --runs 0 --capacity 1G", "1d die 3\n2d join 2GB", []string{
			"Event,Node,Size,Time,Note\ndie,3,,1d,x\njoin,,2GB,2d,", "Day;Action;Peer;Size (GB)\n1;die;3;\n2;join;5;2",
			"time verb argument\n1d die 3\n2d join 2GB", "Time;Action;Peer;Size\ndays;;;GB\n1;die;3;\n2;join;;2",
		}},
	} {
		want := runSimJSON(t, c.plain, strings.Fields(c.args)...)
		for _, table := range c.tables {
			t.Run(c.args, func(t *testing.T) {
				t.Logf("%q", table)
				if got := runSimJSON(t, table, strings.Fields(c.args)...); !reflect.DeepEqual(got, want) {
					t.Errorf("%v\nwant %v", got, want)
				}
			})
		}
	}
}

func TestMissingColumnsAreRefusedByName(t *testing.T) {
	for _, c := range []struct{ args, table, want string }{
		{"sched", "id,arrival,priority\nP1,0,3", "line 1: the column burst is missing"},
		{"sched", "PID;AT;BT\nP1;0;3 100 200", "one number or several"},
		{"sched", "PID AT\nP1 0", "the column burst is missing"},
		{"sched", "id,colour,deadline\nP1,0,3", "the column burst is missing"},
		{"sched", "AT,BT,priority\n1,2,3", "the column id is missing"},
		{"sched", "Arrival time\tCPU Burst length\tPriority\n0\t5\t2\n1\t3\t1", "the column id is missing"},
		{"sched", "Arrival time\tCPU Burst demand\tPriority\n0\t5\t2\n1\t3\t1", "the column id is missing"},
		{"sched", "PID,AT,BT\nP1,0,", "line 2: BURST is missing"},
		{"mem", "op,size\nallocate,3", "the column name is missing"},
		{"mem", "op,name\nallocate,A", "the column size is missing"},
		{"paging", "Time,Page\n1,\n2,", "no page number"},
		{"paging", "time,op\n1,2\n2,3", "the column page is missing"},
		{"banker", "process,allocation,available\nA,1,2", "the column max is missing"},
		{"banker", "process,max,available\nA,1,2", "the column allocation is missing"},
		{"banker", "process,max,allocation\nA,2,1", "the column available is missing"},
		{"banker", "max,allocation,available\n2,1,1", "the column process is missing"},
		{"banker", "process,allocation,max,available\nA,010,753,332", "put spaces between them"},
		{"deadlock", "process,resource\nA,R", "the column relation is missing"},
		{"deadlock", "process,relation\nA,holds", "the column resource is missing"},
		{"ipc", "process,condition\nA,full", "the column call is missing"},
		{"ipc", "process,call\nA,wait", "the column condition is missing"},
		{"ipc --object sysv", "process,call,text\nA,send,x", "the column type is missing"},
		{"redundancy", "event,peer\ndie,3", "the column time is missing"},
		{"redundancy", "time,event\n1d,die", "the column peer is missing"},
	} {
		code, _, stderr := runSim(t, c.table, append(strings.Fields(c.args), "--trace", "-")...)
		if code != cli.Usage || !strings.Contains(stderr, c.want) {
			t.Errorf("%s, %q: exit code %d, %s; want %s", c.args, c.table, code, stderr, c.want)
		}
	}
}

// Release 0.2.0 took the second column for the arrival, whatever its name.
func TestUnknownSecondColumnIsReadAsArrival(t *testing.T) {
	_, want, _ := runSim(t, "P1 2 10\nP2 0 1", "sched", "--trace", "-")
	_, got, stderr := runSim(t, "Process,Tiba,Burst\nP1,2,10\nP2,0,1", "sched", "--trace", "-")
	if got != want || !strings.Contains(stderr, `note: line 1: column "Tiba" is read as arrival`) {
		t.Errorf("%s%s\nwant %s", stderr, got, want)
	}
}

// Release 0.2.0 read these correctly.
func TestColumnsWithoutAKnownHeaderCountByPlace(t *testing.T) {
	const plain = "P1 2 10\nP2 0 1"
	for table, equivalent := range map[string]string{
		"Process burst times\nP1 2 10\nP2 0 1":  plain,
		"Job priority\nP1 2 10\nP2 0 1":         plain,
		"PID;Saapuminen;Kesto\nP1;2;10\nP2;0;1": plain,
		"Name,Ann\n\nP1,2,10\nP2,0,1":           plain,
		"PID AT BT\nP1 2 10 0\nP2 0 1 0":        plain,
		"P1;1 000;1 200\nP2;0;1":                "P1 1000 1200\nP2 0 1",
	} {
		_, want, _ := runSim(t, equivalent, "sched", "--json", "--trace", "-")
		code, got, stderr := runSim(t, table, "sched", "--json", "--trace", "-")
		if code != 0 || got != want || !strings.Contains(stderr, "the columns are read as id, arrival, burst") {
			t.Errorf("%q: exit code %d, %s%s\nwant %s", table, code, stderr, got, want)
		}
	}
}

func TestAnswersSayHowUnknownColumnsWereRead(t *testing.T) {
	const pages = "all columns are read as pages"
	for _, c := range []struct{ args, table, want string }{
		{"sched", "Kazi;Muda;Tiba\nA;5;2",
			"line 1 is not a known header, so the columns are read as id, arrival, burst\n"},
		{"sched", "Week two\nPID Muda Tiba Cheo\nA 5 2 1", "line 2 is not a known header"},
		{"sched", "A,5,2,1", "no header, so the columns are read as id, arrival, burst, priority\n"},
		{"sched", "A\t5\t2", "no header"},
		{"sched", "id,burst,Tiba\nA,5,2", `column "Tiba" is ignored; if it is the arrival or the priority`},
		{"sched", "id,burst,comment\nA,5,2", ""},
		{"sched", "Job\tArrival time\tCPU Burst length\nA\t0\t5", ""},
		{"sched", "A 0 3,10,2\nB 1 2", ""},
		{"paging", "Muda;Ukurasa\n1;7\n2;0", pages},
		{"paging --page-bytes 4096", "Muda;Anwani\n1;7\n2;0", pages},
		{"paging", "page;Andika\n7;1\n0;0", `column "Andika" is ignored`},
		{"paging", "Homework\n7,0,1,2", ""},
		{"paging", "7 0 1\n2 0 3", ""},
	} {
		code, _, stderr := runSim(t, c.table, append(strings.Fields(c.args), "--trace", "-")...)
		if code != 0 || !strings.Contains(stderr, c.want) || (c.want == "" && stderr != "") {
			t.Errorf("%s, %q: exit code %d, %q; want %q", c.args, c.table, code, stderr, c.want)
		}
	}
}

func TestCellTakesUnitOfItsColumn(t *testing.T) {
	for cell, want := range map[string]string{
		"1,500":     "is ambiguous: write 1500 or 1.5",
		"2,000":     "is ambiguous: write 2000 or 2",
		"1,5":       "1.5GB",
		"1'500":     "1500GB",
		"1,500,000": "1500000GB",
		"2TB":       "2TB",
	} {
		for _, column := range []string{"Size (GB)", "Value (GB)"} {
			lines, err := eventLines("Day,Event," + column + "\n1,join,\"" + cell + "\"")
			if (err != nil && !strings.Contains(err.Error(), want)) || (err == nil && lines[0].Word(2) != want) {
				t.Errorf("%s under %s: %v, %v", cell, column, lines, err)
			}
		}
	}
}
