// Package handover tests every way of writing against every way of reading, on real mounts. In each case one program
// changes a file and hands it over, and a second program looks at it once. The same case on ext4 gives the right
// result. table_linux_test.go has the table, and judge_linux_test.go the differences that the manual allows.
//
// promises_linux_test.go runs the cells of package promise that need real mounts.
package handover
