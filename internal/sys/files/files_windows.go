package files

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

const openFilesAreBusy = true

func isBusy(err error) bool {
	switch code, _ := errors.AsType[windows.Errno](err); code {
	case windows.ERROR_SHARING_VIOLATION, windows.ERROR_ACCESS_DENIED:
		return true
	case windows.ERROR_DELETE_PENDING, windows.ERROR_DIR_NOT_EMPTY: // a removed file may keep its name until its last handle is closed
		return true
	}
	return false
}

// isInvalidName reports whether a name was rejected for a character such as * or ?.
func isInvalidName(err error) bool { return errors.Is(err, windows.ERROR_INVALID_NAME) }

func createScratch(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL|windows.O_FILE_FLAG_DELETE_ON_CLOSE, 0o600)
}

// syncDir needs write access, as FlushFileBuffers does. Windows doesn't promise to flush a directory, and names no error for a file system
// that can't, so only a directory that can't be found is an error.
func syncDir(dir string) error {
	d, err := os.OpenFile(dir, os.O_WRONLY|windows.O_FILE_FLAG_BACKUP_SEMANTICS, 0o600)
	if err != nil {
		_, err = os.Stat(dir)
		return err
	}
	_ = d.Sync()
	return d.Close()
}
