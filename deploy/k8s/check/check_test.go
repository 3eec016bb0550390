package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

// objects of one run. Exactly one of job, cron and set is there.
type objects struct {
	service corev1.Service
	monitor *monitoringv1.PodMonitor   // nil without the component for Prometheus
	added   networkingv1.NetworkPolicy // that of a component
	files   corev1.ConfigMap
	policy  networkingv1.NetworkPolicy
	budget  policyv1.PodDisruptionBudget
	job     *batchv1.Job
	cron    *batchv1.CronJob
	set     *appsv1.StatefulSet
}

// decode reads a stream of objects strictly: a field that the API does not have is an error.
func decode(stream []byte) (o objects, err error) {
	for _, doc := range bytes.Split(stream, []byte("\n---\n")) {
		var head struct{ APIVersion, Kind string }
		if err := yaml.Unmarshal(doc, &head); err != nil {
			return o, err
		}
		var to any
		switch kind := head.APIVersion + " " + head.Kind; kind {
		case "v1 Service":
			to = &o.service
		case "v1 ConfigMap":
			to = &o.files
		case "networking.k8s.io/v1 NetworkPolicy":
			to = &o.policy
			if o.policy.Name != "" {
				to = &o.added
			}
		case "monitoring.coreos.com/v1 PodMonitor":
			o.monitor = new(monitoringv1.PodMonitor)
			to = o.monitor
		case "policy/v1 PodDisruptionBudget":
			to = &o.budget
		case "batch/v1 Job":
			o.job = new(batchv1.Job)
			to = o.job
		case "batch/v1 CronJob":
			o.cron = new(batchv1.CronJob)
			to = o.cron
		case "apps/v1 StatefulSet":
			o.set = new(appsv1.StatefulSet)
			to = o.set
		default:
			return o, fmt.Errorf("an object of kind %q", kind)
		}
		if err := yaml.UnmarshalStrict(doc, to); err != nil {
			return o, fmt.Errorf("%s: %w", head.Kind, err)
		}
	}
	return o, nil
}

func (o objects) pod() corev1.PodTemplateSpec {
	switch {
	case o.job != nil:
		return o.job.Spec.Template
	case o.cron != nil:
		return o.cron.Spec.JobTemplate.Spec.Template
	}
	return o.set.Spec.Template
}

func load(t *testing.T, fs filesys.FileSystem, dir string) objects {
	t.Helper()
	out, err := render(fs, dir)
	if err != nil {
		t.Fatal(err)
	}
	o, err := decode(out)
	if err != nil {
		t.Fatalf("%s: %v", dir, err)
	}
	return o
}

var workloads = []string{"../cronjob", "../job", "../statefulset"}

func TestTheRenderedFileIsCurrent(t *testing.T) {
	have, err := os.ReadFile(rendered)
	if err != nil {
		t.Fatal(err)
	}
	want, err := render(filesys.MakeFsOnDisk(), "../statefulset")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(have, append([]byte(header), want...)) {
		t.Error("dlnode.yaml is not what the directory statefulset says: run make generate-k8s")
	}
	if _, err := decode(have); err != nil {
		t.Error(err)
	}
	if _, err := decode(bytes.Replace(have, []byte("livenessProbe"), []byte("livenesProbe"), 1)); err == nil {
		t.Error("a misspelt field was accepted")
	}
}

// Names, labels and paths that have to agree do so, also under another name.
func TestTwoRunsFitIntoOneNamespace(t *testing.T) {
	for _, dir := range workloads {
		for _, suffix := range []string{"", "-mnist"} {
			t.Run(path.Base(dir)+suffix, func(t *testing.T) {
				o := load(t, withSuffix(t, dir, suffix, ""), "/k8s/mine")
				checkNames(t, o, "dlnode"+suffix)
				checkPaths(t, o)
			})
		}
	}
}

// withSuffix returns the manifests with a kustomization /k8s/mine that uses dir under another name, and has more lines.
func withSuffix(t *testing.T, dir, suffix, more string) filesys.FileSystem {
	t.Helper()
	fs := filesys.MakeFsInMemory()
	const dirs = "base base/pod command cronjob cronjob/template egress job monitoring openshift statefulset"
	for d := range strings.FieldsSeq(dirs) {
		files, err := os.ReadDir("../" + d)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if f.IsDir() {
				continue
			}
			b, err := os.ReadFile(path.Join("..", d, f.Name()))
			if err != nil {
				t.Fatal(err)
			}
			if err := fs.WriteFile(path.Join("/k8s", d, f.Name()), b); err != nil {
				t.Fatal(err)
			}
		}
	}
	mine := fmt.Sprintf("resources: [../%s]\nnameSuffix: %q\n%s", path.Base(dir), suffix, more)
	if err := fs.WriteFile("/k8s/mine/kustomization.yaml", []byte(mine)); err != nil {
		t.Fatal(err)
	}
	return fs
}

func checkNames(t *testing.T, o objects, name string) {
	t.Helper()
	const label = "app.kubernetes.io/name"
	pod := o.pod()
	same := map[string]string{
		"service": o.service.Name, "network policy": o.policy.Name, "budget": o.budget.Name,
		"label of the pods":           pod.Labels[label],
		"selector of the service":     o.service.Spec.Selector[label],
		"selector of the policy":      o.policy.Spec.PodSelector.MatchLabels[label],
		"callers of the policy":       o.policy.Spec.Ingress[0].From[0].PodSelector.MatchLabels[label],
		"selector of the budget":      o.budget.Spec.Selector.MatchLabels[label],
		"selector of the zone spread": pod.Spec.TopologySpreadConstraints[0].LabelSelector.MatchLabels[label],
		"selector of the host spread": pod.Spec.TopologySpreadConstraints[1].LabelSelector.MatchLabels[label],
	}
	switch {
	case o.job != nil:
		same["job"], same["subdomain"] = o.job.Name, pod.Spec.Subdomain
	case o.cron != nil:
		same["cron job"], same["subdomain"] = o.cron.Name, pod.Spec.Subdomain
		same["label of the jobs"] = o.cron.Spec.JobTemplate.Labels[label]
	default:
		same["set"], same["service of the set"] = o.set.Name, o.set.Spec.ServiceName
		same["selector of the set"] = o.set.Spec.Selector.MatchLabels[label]
	}
	for what, got := range same {
		if got != name {
			t.Errorf("%s: %q, want %q", what, got, name)
		}
	}
	if run := environment(pod)["RUN"]; run != o.files.Name || !strings.HasPrefix(run, name+"-") {
		t.Errorf("RUN is %q, the ConfigMap %q", run, o.files.Name)
	}
	if got := pod.Spec.Volumes[volume(pod, "job")].ConfigMap.Name; got != o.files.Name {
		t.Errorf("the pods mount %q, not %q", got, o.files.Name)
	}
}

// checkPaths checks that the files a node writes are on the volume for data, and that the job file is there.
func checkPaths(t *testing.T, o objects) {
	t.Helper()
	pod := o.pod()
	c := pod.Spec.Containers[0]
	file := c.Args[len(c.Args)-1]
	if o.files.Data[path.Base(file)] == "" || path.Dir(file) != mount(c, "job") {
		t.Errorf("there is no job file %s", file)
	}
	data := mount(c, "data")
	if !strings.HasPrefix(environment(pod)["DLNODE_DATA"], data+"/") {
		t.Errorf("data sets are not on the volume %s", data)
	}
	checkTemporaryFiles(t, pod)
	for _, arg := range c.Args {
		if dir, ok := strings.CutPrefix(arg, "--dir="); ok && !strings.HasPrefix(dir, data+"/") {
			t.Errorf("%s is not on the volume %s", arg, data)
		}
	}
	for _, p := range []*corev1.Probe{c.LivenessProbe, c.ReadinessProbe} {
		if port := fmt.Sprintf("--health=$(POD_IP):%d", p.GRPC.Port); !strings.Contains(strings.Join(c.Args, " "), port) {
			t.Errorf("no health checks are answered at %d", p.GRPC.Port)
		}
	}
}

// Prometheus selects the pods of one run, and reaches the port at which they answer.
func TestPrometheusFindsTheRun(t *testing.T) {
	for _, dir := range workloads {
		o := load(t, withSuffix(t, dir, "-mnist", "components: [../monitoring]\n"), "/k8s/mine")
		checkNames(t, o, "dlnode-mnist")
		pod := o.pod()
		selectors := map[string]metav1.LabelSelector{
			"PodMonitor": o.monitor.Spec.Selector, "policy": o.added.Spec.PodSelector,
		}
		for what, selector := range selectors {
			if !maps.Equal(selector.MatchLabels, o.service.Spec.Selector) {
				t.Errorf("%s: the %s selects %v, and the pods have %v", dir, what, selector.MatchLabels, pod.Labels)
			}
		}
		open, scraped := o.added.Spec.Ingress[0].Ports[0].Port.IntVal, *o.monitor.Spec.PodMetricsEndpoints[0].Port
		c := pod.Spec.Containers[0]
		if !slices.Contains(c.Args, fmt.Sprintf("--http=:%d", open)) {
			t.Errorf("%s: no node answers at port %d", dir, open)
		}
		if !slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == scraped && p.ContainerPort == open }) {
			t.Errorf("%s: port %s is not %d", dir, scraped, open)
		}
	}
}

func environment(pod corev1.PodTemplateSpec) map[string]string {
	values := map[string]string{}
	for _, e := range pod.Spec.Containers[0].Env {
		values[e.Name] = e.Value
	}
	return values
}

func volume(pod corev1.PodTemplateSpec, name string) int {
	for i, v := range pod.Spec.Volumes {
		if v.Name == name {
			return i
		}
	}
	panic("no volume " + name)
}

func mount(c corev1.Container, name string) string {
	for _, m := range c.VolumeMounts {
		if m.Name == name {
			return m.MountPath
		}
	}
	return ""
}

// The pods of dlnode train --kubernetes need nothing that the command does not create.
func TestThePodsOfTheCommandHaveOnlyTheirVolume(t *testing.T) {
	o := load(t, withSuffix(t, "../command", "-chats", ""), "/k8s/mine")
	pod := o.pod()
	c := pod.Spec.Containers[0]
	if len(pod.Spec.Volumes) > 0 || len(c.Env) != 2 || !strings.HasPrefix(c.Args[len(c.Args)-1], mount(c, "data")+"/") {
		t.Errorf("the pod has the volumes %v, the variables %v and the arguments %q", pod.Spec.Volumes, c.Env, c.Args)
	}
	checkTemporaryFiles(t, pod)
}

// checkTemporaryFiles checks that the temporary directory exists and is writable, although the root is read-only.
func checkTemporaryFiles(t *testing.T, pod corev1.PodTemplateSpec) {
	t.Helper()
	if dir, data := environment(pod)["TMPDIR"], mount(pod.Spec.Containers[0], "data"); dir != data {
		t.Errorf("the temporary directory is %q, want %s", dir, data)
	}
}

func TestANightAwaitsItsPodsAndEndsBeforeTheNext(t *testing.T) {
	const day = 24 * 60 * 60
	o := load(t, withSuffix(t, "../cronjob", "", ""), "/k8s/mine")
	job, args := o.cron.Spec.JobTemplate.Spec, strings.Join(o.pod().Spec.Containers[0].Args, " ")
	if !strings.Contains(args, fmt.Sprintf(" --expect=%d ", *job.Parallelism)) {
		t.Errorf("%d pods have the arguments %s", *job.Parallelism, args)
	}
	if limit := job.ActiveDeadlineSeconds; limit == nil || *limit >= day {
		t.Error("a Job that hangs would block the next night")
	}
	checkTemporaryFiles(t, o.pod())
}

// The volumes of a night are new, so only a bucket carries the state to the next night.
func TestEachNightContinuesTheOneBefore(t *testing.T) {
	o := load(t, withSuffix(t, "../cronjob", "", ""), "/k8s/mine")
	if o.job != nil {
		t.Error("a Job would train beside those of the CronJob")
	}
	if policy := o.cron.Spec.ConcurrencyPolicy; policy != batchv1.ForbidConcurrent {
		t.Errorf("the concurrency policy is %q", policy)
	}
	var job struct{ Checkpoint struct{ Dir string } }
	if err := yaml.Unmarshal([]byte(o.files.Data["job.yaml"]), &job); err != nil {
		t.Fatal(err)
	}
	if dir := job.Checkpoint.Dir; !strings.HasPrefix(dir, "s3://") {
		t.Errorf("the checkpoints are in %q", dir)
	}
	if from := o.pod().Spec.Containers[0].EnvFrom; len(from) != 1 || from[0].SecretRef.Name != "bucket" {
		t.Errorf("the pods get their credentials from %v", from)
	}
}

// The volumes of a Job's pods do not last, and Kubernetes takes the exit code 0 for success.
func TestAJobNeedsABucketAndFailsAfterAStop(t *testing.T) {
	for _, dir := range []string{"../cronjob", "../job"} {
		o := load(t, withSuffix(t, dir, "", ""), "/k8s/mine")
		c := o.pod().Spec.Containers[0]
		if !slices.Contains(c.Args, "--ephemeral="+mount(c, "data")) {
			t.Errorf("%s: a pod with the arguments %q starts without a bucket", dir, c.Args)
		}
		var job batchv1.JobSpec
		if o.cron != nil {
			job = o.cron.Spec.JobTemplate.Spec
		} else {
			job = o.job.Spec
		}
		failsAfterAStop := func(rule batchv1.PodFailurePolicyRule) bool {
			return rule.Action == batchv1.PodFailurePolicyActionFailJob &&
				slices.Contains(c.Args, fmt.Sprint("--stopped-code=", rule.OnExitCodes.Values[0]))
		}
		if !slices.ContainsFunc(job.PodFailurePolicy.Rules, failsAfterAStop) {
			t.Errorf("%s: no rule fails the Job after a stop, with the arguments %q", dir, c.Args)
		}
	}
}

func outsideIstio(labels map[string]string) bool {
	return labels["sidecar.istio.io/inject"] == "false" && labels["istio.io/dataplane-mode"] == "none"
}

func TestThePodsStayOutOfIstio(t *testing.T) {
	for _, dir := range append([]string{"../command"}, workloads...) {
		labels := load(t, withSuffix(t, dir, "", ""), "/k8s/mine").pod().Labels
		if !outsideIstio(labels) {
			t.Errorf("%s: the labels are %v", dir, labels)
		}
	}
}

func TestOnlyTheComponentRestrictsEgress(t *testing.T) {
	for _, dir := range workloads {
		o := load(t, withSuffix(t, dir, "-mnist", "components: [../egress]\n"), "/k8s/mine")
		own, egress := o.policy.Spec, o.added.Spec
		if own.Egress != nil {
			own, egress = egress, own
		}
		if slices.Contains(own.PolicyTypes, networkingv1.PolicyTypeEgress) {
			t.Errorf("%s: the policy of the run has the types %v", dir, own.PolicyTypes)
		}
		const label = "app.kubernetes.io/part-of"
		want := map[string]string{label: o.pod().Labels[label]}
		callers, peers := egress.PodSelector.MatchLabels, egress.Egress[0].To[0].PodSelector.MatchLabels
		if !maps.Equal(callers, want) || !maps.Equal(peers, want) {
			t.Errorf("%s: %v may call %v, and the pods have %v", dir, callers, peers, want)
		}
	}
}

func TestOpenShiftMayChooseTheUser(t *testing.T) {
	for _, dir := range workloads {
		c := load(t, withSuffix(t, dir, "", "components: [../openshift]\n"), "/k8s/mine").pod().Spec.SecurityContext
		if c.RunAsUser != nil || c.RunAsGroup != nil || c.FSGroup != nil || !*c.RunAsNonRoot {
			t.Errorf("%s: the security context is %v", dir, c)
		}
	}
}
