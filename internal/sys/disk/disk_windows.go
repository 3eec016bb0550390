package disk

import (
	"syscall"

	"golang.org/x/sys/windows"
)

func fullErrors() []error {
	return []error{windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED}
}

func transientErrors() []error {
	return []error{
		syscall.EIO, windows.ERROR_IO_DEVICE, windows.ERROR_NOT_READY, windows.ERROR_SEM_TIMEOUT,
		windows.ERROR_NETNAME_DELETED, windows.ERROR_UNEXP_NET_ERR, windows.ERROR_NETWORK_BUSY,
	}
}
