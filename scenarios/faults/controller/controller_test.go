package controller

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

var api client.Client

func TestMain(m *testing.M) {
	ctrl.SetLogger(funcr.New(func(_, line string) { log.Print(line) }, funcr.Options{}))
	if err := run(m); err != nil {
		log.Fatal(err)
	}
}

func run(m *testing.M) (err error) {
	environment := envtest.Environment{ControlPlaneStartTimeout: time.Minute}
	config, err := environment.Start()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, environment.Stop()) }()
	if api, err = client.New(config, client.Options{}); err != nil {
		return err
	}
	// Without a metrics port, copies can run side by side.
	manager, err := ctrl.NewManager(config, ctrl.Options{Metrics: metrics.Options{BindAddress: "0"}})
	if err != nil {
		return err
	}
	if err := Setup(manager, os.Getenv("BUG")); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- manager.Start(ctx) }()
	m.Run()
	cancel()
	return <-stopped
}

func TestAnAccountGetsOneSecret(t *testing.T) {
	account := create(t, "single")
	expectOnly(t, account, secretOf(t, account))
}

func TestANewUserNameKeepsThePassword(t *testing.T) {
	account := create(t, "renamed")
	before := secretOf(t, account)
	patch := client.RawPatch("application/merge-patch+json", []byte(`{"data": {"user": "bob"}}`))
	eventually(t, func() error { return api.Patch(t.Context(), account, patch) })
	if after := secretOf(t, account); string(after.Data["password"]) != string(before.Data["password"]) {
		t.Fatal("the password has changed")
	}
}

func TestARecreatedAccountLosesTheOldSecret(t *testing.T) {
	account := create(t, "recreated")
	old := secretOf(t, account)
	eventually(t, func() error { return client.IgnoreNotFound(api.Delete(t.Context(), account)) })
	account = create(t, "recreated")
	secret := secretOf(t, account)
	if string(secret.Data["password"]) == string(old.Data["password"]) {
		t.Fatal("the new account has the old password")
	}
	expectOnly(t, account, secret)
}

func create(t *testing.T, name string) *corev1.ConfigMap {
	t.Helper()
	account := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name},
		Data:       map[string]string{"user": "alice"},
	}
	// An attempt that reported an error may have created the account.
	eventually(t, func() error { return client.IgnoreAlreadyExists(api.Create(t.Context(), account)) })
	return account
}

func secretOf(t *testing.T, account *corev1.ConfigMap) *corev1.Secret {
	t.Helper()
	var secret corev1.Secret
	eventually(t, func() error {
		if err := api.Get(t.Context(), client.ObjectKeyFromObject(account), account); err != nil {
			return err
		}
		key := client.ObjectKey{Namespace: account.Namespace, Name: account.Annotations[secretAnnotation]}
		if key.Name == "" {
			return errors.New("the account names no Secret")
		}
		if err := api.Get(t.Context(), key, &secret); err != nil {
			return err
		}
		if got, want := string(secret.Data["user"]), account.Data["user"]; got != want {
			return fmt.Errorf("the Secret has the user %q, not %q", got, want)
		}
		return nil
	})
	return &secret
}

func expectOnly(t *testing.T, account *corev1.ConfigMap, secret *corev1.Secret) {
	t.Helper()
	eventually(t, func() error {
		var secrets corev1.SecretList
		if err := api.List(t.Context(), &secrets, client.MatchingLabels{accountLabel: account.Name}); err != nil {
			return err
		}
		if len(secrets.Items) != 1 || secrets.Items[0].Name != secret.Name {
			return fmt.Errorf("the account has %d Secrets, and should have only %s", len(secrets.Items), secret.Name)
		}
		return nil
	})
}

func eventually(t *testing.T, attempt func() error) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
