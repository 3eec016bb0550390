package access

import (
	"errors"
	"net"
	"testing"

	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/internal/run"
)

func TestThePortOfAnAddressIsOptional(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:7947", "a.lan:80": "a.lan:80", "fd00::5": "[fd00::5]:7947", "[fd00::5]": "[fd00::5]:7947", "[fd00::5]:1": "[fd00::5]:1",
		"": "", ":7947": "", "a:0": "", "a:b": "", "runs/first": "", "http://a:80": "",
	} {
		if got, err := NodeAddress(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestATakenPortOfAPageIsNoWrongFlag(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for addr, wrong := range map[string]bool{taken.Addr().String(): false, "127.0.0.1": true, "127.0.0.1:x": true} {
		_, err := Credentials{Insecure: true}.ServePage(Page{Addr: addr}, web.Config{})
		if err == nil || errors.As(err, new(*run.ConfigError)) != wrong {
			t.Errorf("%s: %v", addr, err)
		}
	}
}
