package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestAScopeIsUsedOnlyWhereItIsNeededAndHelps(t *testing.T) {
	for _, c := range []struct{ kills, lingers, scope, want string }{
		{"false", "no", "0", "[] true"},
		{"true", "yes", "0", "[systemd-run --user --scope --quiet --] true"},
		{"true", "no", "0", "[] false"},
		{"true", "yes", "1", "[] false"},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		for name, does := range map[string]string{
			"busctl": "echo b " + c.kills, "loginctl": "echo Linger=" + c.lingers, "systemd-run": "exit " + c.scope,
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+does), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprint(OutliveLogin(t.Context())); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
