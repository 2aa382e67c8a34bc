// Package controller gives each account, a ConfigMap, one Secret with a password.
// It can have one of the three kinds of bugs in the Sieve paper (OSDI 2022).
package controller

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/wait"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
)

const (
	intermediateState = "intermediate-state"
	staleState        = "stale-state"
	unobservedState   = "unobserved-state"

	// Owner references would not do, because envtest has no garbage collector.
	accountLabel     = "example.com/account"
	accountUIDLabel  = "example.com/account-uid"
	secretAnnotation = "example.com/secret"
)

type reconciler struct {
	client.Client
	live    client.Reader
	bug     string
	deleted sync.Map
}

func Setup(manager ctrl.Manager, bug string) error {
	switch bug {
	case "", intermediateState, staleState, unobservedState:
	default:
		return fmt.Errorf("the bug %q is not %s, %s or %s", bug, intermediateState, staleState, unobservedState)
	}
	r := &reconciler{Client: manager.GetClient(), live: manager.GetAPIReader(), bug: bug}
	noteDeletion := predicate.Funcs{DeleteFunc: func(e event.DeleteEvent) bool {
		if bug == unobservedState {
			r.deleted.Store(e.Object.GetUID(), true)
		}
		return true
	}}
	return ctrl.NewControllerManagedBy(manager).
		For(&corev1.ConfigMap{}, builder.WithPredicates(noteDeletion)).
		Watches(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(accountOf)).
		Complete(r)
}

func accountOf(_ context.Context, secret client.Object) []ctrl.Request {
	name := secret.GetLabels()[accountLabel]
	if name == "" {
		return nil
	}
	return []ctrl.Request{{NamespacedName: client.ObjectKey{Namespace: secret.GetNamespace(), Name: name}}}
}

func (r *reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	var account corev1.ConfigMap
	if err := r.live.Get(ctx, request.NamespacedName, &account); client.IgnoreNotFound(err) != nil {
		return ctrl.Result{}, err
	}
	if err := r.revokeOldSecrets(ctx, request, account.UID); err != nil || account.Data["user"] == "" {
		return ctrl.Result{}, err
	}
	return ctrl.Result{}, r.ensureSecret(ctx, &account)
}

func (r *reconciler) revokeOldSecrets(ctx context.Context, request ctrl.Request, current types.UID) error {
	// The cache is enough, because a Secret that arrives late causes another round.
	var secrets corev1.SecretList
	err := r.List(ctx, &secrets, client.InNamespace(request.Namespace), client.MatchingLabels{accountLabel: request.Name})
	if err != nil {
		return err
	}
	for _, secret := range secrets.Items {
		owner := types.UID(secret.Labels[accountUIDLabel])
		old := owner != current
		if r.bug == unobservedState {
			// Wrong, because a new list shows a deleted and recreated account as an update.
			_, old = r.deleted.Load(owner)
		}
		if old {
			if err := r.Delete(ctx, &secret); client.IgnoreNotFound(err) != nil {
				return err
			}
		}
	}
	return nil
}

func (r *reconciler) ensureSecret(ctx context.Context, account *corev1.ConfigMap) error {
	name := account.Annotations[secretAnnotation]
	if name == "" {
		name = account.Name + "-" + string(account.UID)
		if r.bug == intermediateState {
			// Wrong, because a creation that reports an error may have happened, and then nobody knows its name.
			name = account.Name + "-" + string(uuid.NewUUID())
		}
	}
	key := client.ObjectKey{Namespace: account.Namespace, Name: name}
	reader := r.live
	if r.bug == staleState {
		reader = r.Client
	}

	var secret corev1.Secret
	err := reader.Get(ctx, key, &secret)
	if apierrors.IsNotFound(err) {
		err = r.createSecret(ctx, account, name)
	} else if user := account.Data["user"]; err == nil && string(secret.Data["user"]) != user {
		secret.Data["user"] = []byte(user)
		err = r.Update(ctx, &secret)
	}
	if err != nil {
		return err
	}
	if account.Annotations[secretAnnotation] != name {
		metav1.SetMetaDataAnnotation(&account.ObjectMeta, secretAnnotation, name)
		if err := r.Update(ctx, account); err != nil {
			return err
		}
	}
	if r.bug == staleState {
		// This wait hides the bug as long as the cache is less than a second behind.
		return wait.PollUntilContextTimeout(ctx, 10*time.Millisecond, time.Second, true,
			func(ctx context.Context) (bool, error) { return r.Get(ctx, key, &secret) == nil, nil })
	}
	return nil
}

func (r *reconciler) createSecret(ctx context.Context, account *corev1.ConfigMap, name string) error {
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: account.Namespace,
			Name:      name,
			Labels:    map[string]string{accountLabel: account.Name, accountUIDLabel: string(account.UID)},
		},
		Data: map[string][]byte{"user": []byte(account.Data["user"]), "password": []byte(rand.Text())},
	}
	err := r.Create(ctx, secret)
	if r.bug == staleState && apierrors.IsAlreadyExists(err) {
		// Wrong, because a Secret that the cache lacks may already be in use.
		return r.Update(ctx, secret)
	}
	return err
}
