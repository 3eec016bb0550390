package dispatch

import (
	"log"
	"os"
	"testing"
)

// TestMain keeps the key that seals the records of the tests out of the user's configuration.
func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "dlnode-config-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	for _, name := range []string{"XDG_CONFIG_HOME", "HOME", "AppData"} {
		if err := os.Setenv(name, dir); err != nil {
			log.Fatal(err)
		}
	}
	m.Run()
}
