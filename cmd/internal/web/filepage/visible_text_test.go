package filepage

import "testing"

func TestErrorsNameNoPathAboveScope(t *testing.T) {
	for _, tc := range []struct{ root, text, want string }{
		{"/home/bob", `"/home/bob/a b" and "/home/bob/c" differ`, `"./a b" and "./c" differ`},
		{"/home/bob", `list /home/bob: denied`, `list ./: denied`},
		{"/home/bob", `open /dfs/home/bob/a: denied`, `open ./a: denied`},
		{"/home/bob", `it was moved to "/home/bobby/a b"`, `it was moved to …`},
		{"/home/bob", `no daemon in /var/lib/dfs: refused`, `no daemon in …: refused`},
		{"/home/bob", `"/home/bob/home/bob/a" and/or`, `"./home/bob/a" and/or`},
		{"/my home/b\xffb", `"/my home/b\xffb/a" is open`, `"./a" is open`},
	} {
		location := driveLocation{scopeRoot: tc.root, mountPoint: "/dfs"}
		if got := location.relativeText(tc.text); got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.text, got, tc.want)
		}
	}
}
