// Package renewal tests perch renew-certificates with the real kubeadm.
package renewal
