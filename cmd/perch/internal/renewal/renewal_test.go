package renewal

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"
)

func TestDueTime_IsStaggeredAndPrecedesTheAlert(t *testing.T) {
	const day = 24 * time.Hour
	expiry := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	certificates := []*x509.Certificate{
		{NotBefore: expiry, NotAfter: expiry.Add(365 * day)},
		{NotBefore: expiry.Add(-3650 * day), NotAfter: expiry},
	}
	days := map[time.Duration]bool{}
	for i := range 100 {
		leadTime := expiry.Sub(findDueTime(certificates, fmt.Sprint("cp-", i)))
		if leadTime < 45*day || leadTime > 61*day {
			t.Errorf("node %d renews %s before the first expiry, want 45 to 61 days", i, leadTime)
		}
		days[leadTime/day] = true
	}
	if len(days) < 14 {
		t.Errorf("the nodes renew on %d different days, want at least 14", len(days))
	}
}
