package disk

import "syscall"

const keepAccessTime = syscall.O_NOATIME
