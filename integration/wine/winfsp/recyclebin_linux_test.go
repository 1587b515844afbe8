package winfsp

import (
	"os"
	"strings"
)

// checkRecycleBinRefused imitates Explorer, which tries to recycle a file and then deletes it.
func (d driveFixture) checkRecycleBinRefused() {
	root, err := os.Stat(d.linuxPath(""))
	d.must(err)
	d.must(os.Chmod(d.linuxPath(""), 0o777)) // so the person has the right to create the bin
	defer os.Chmod(d.linuxPath(""), root.Mode())
	d.createDirectory("/Team/Private")
	d.copyFile("/Team/Private/Diary.txt", "secret", oldTime)

	for _, name := range []string{"$RECYCLE.BIN", "$Recycle.Bin"} {
		if _, result := d.tryOpen("/"+name, "create", readData, directory, hidden); result != resultDenied {
			d.t.Fatalf("create the directory %s: result %d, want %d", name, result, resultDenied)
		}
		d.checkMoveDenied("/Team/Private", "/", name)
	}

	// Earlier versions let Explorer create a bin.
	for _, dir := range []string{"$RECYCLE.BIN", "$RECYCLE.BIN/" + aliceSID} {
		d.must(os.Mkdir(d.linuxPath(dir), 0o755))
		d.chownToMountUser(dir)
	}
	bin := "$RECYCLE.BIN/" + aliceSID
	d.writeOnLinux(bin+"/$R1.txt", "recycled")

	d.checkOpenFails(resultDenied, "/"+bin+"/$I2.txt", "create", genericWrite)
	d.checkMoveDenied("/Team/Private/Diary.txt", "/"+bin, "$R2.txt")
	d.deleteFile(0, "/Team/Private/Diary.txt")

	d.checkListing(bin, "$R1.txt")
	if trash := d.windows.Must("trash", "list", "--limit", "100"); !strings.Contains(trash, "Diary.txt") {
		d.t.Errorf("the trash lacks the deleted file:\n%s", trash)
	}
	d.moveFile("rename", "/"+bin+"/$R1.txt", "/Team/Private/Letter.txt")
	d.checkContent("Team/Private/Letter.txt", "recycled")
}

func (d driveFixture) checkMoveDenied(from, toDir, toName string) {
	d.t.Helper()
	source := d.open(from, deleteAccess)
	defer source.close()
	target := d.open(toDir, readAttributes)
	defer target.close()

	source.requireResult(resultDenied, "rename", target.number, toName)
}
