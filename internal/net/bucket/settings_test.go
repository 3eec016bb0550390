package bucket

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
)

// The test looks only at the options, so that it can't send a request if they are wrong.
func TestTheInstanceMetadataServiceIsOffByDefault(t *testing.T) {
	for given, want := range map[imds.ClientEnableState]imds.ClientEnableState{
		imds.ClientDefaultEnableState: imds.ClientDisabled, imds.ClientDisabled: imds.ClientDisabled, imds.ClientEnabled: imds.ClientEnabled,
	} {
		var o config.LoadOptions
		if err := withOptions(config.EnvConfig{EC2IMDSClientEnableState: given})(&o); err != nil || o.EC2IMDSClientEnableState != want {
			t.Errorf("state %d becomes %d (%v), want %d", given, o.EC2IMDSClientEnableState, err, want)
		}
	}
}

func TestConfiguredEndpointsCanBeIgnored(t *testing.T) {
	env := config.EnvConfig{BaseEndpoint: "http://127.0.0.1:1", IgnoreConfiguredEndpoints: aws.Bool(true)}
	if got := endpointOf(env, aws.Config{}); got != amazon {
		t.Errorf("got %s", got)
	}
}
