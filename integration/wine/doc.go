// Package wine runs the Windows programs of dfs, and tests built for Windows, under Wine. `make test-wine` runs its
// tests. They need the Debian packages wine, wine64 and gcc-mingw-w64-x86-64.
//
// The programs are those that people get. testdata/bridge.c gives them what Wine 8 lacks.
//
// Wine keeps Windows' rules for sharing, renaming and deleting open files. It has one user, no drivers, and Linux's
// file system and network below it. So these tests say nothing about the rights of other users, WinFsp's driver, NTFS
// or power cuts.
package wine
