//! The accounts of all principals that use this node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_config::QuotaLimits;
use flotilla_types::Principal;
use parking_lot::RwLock;
use tokio::time::Instant;

use crate::Account;
use crate::limits::METERED_PRINCIPALS_MAX;
use crate::meters::{self, OTHER_PRINCIPALS};

/// A principal that is idle for this long loses its series.
const IDLE_MAX: Duration = Duration::from_secs(7 * 86_400);
/// The same, if an active principal needs the place. A shorter time would create new series constantly.
const IDLE_MAX_WHEN_FULL: Duration = Duration::from_secs(600);

/// An account without metrics of its own is removed when it has been idle for some seconds.
#[derive(Debug)]
pub struct Accounts(RwLock<Table>);

#[derive(Debug, Default)]
struct Table {
    /// Principals of different kinds can have the same name. An administrator has a separate account, because the same name
    /// can also come with a token that lacks the scope of administrators.
    by_name: HashMap<String, Vec<Arc<Account>>>,
    metered_count: usize,
}

impl Default for Accounts {
    fn default() -> Self {
        meters::describe();
        Self(RwLock::default())
    }
}

impl Accounts {
    /// Returns the account of a principal. `limits` is called for a new one.
    pub fn open(
        &self,
        principal: &Principal,
        is_exempt: bool,
        limits: impl FnOnce() -> QuotaLimits,
    ) -> Arc<Account> {
        let find = |table: &Table| {
            let mut accounts = table.of(principal);
            accounts.find(|one| one.is_exempt() == is_exempt).cloned()
        };
        if let Some(account) = find(&self.0.read()) {
            return account;
        }
        let mut table = self.0.write();
        if let Some(account) = find(&table) {
            return account;
        }
        let account = Arc::new(Account::new(principal.clone(), is_exempt));
        if table.metered_count < METERED_PRINCIPALS_MAX {
            table.metered_count += 1;
            account.start_metering();
        }
        // Under the lock, so that the account cannot miss a concurrent change.
        account.set_limits(limits());
        let same_name = table.by_name.entry(principal.name().to_owned());
        same_name.or_default().push(Arc::clone(&account));
        account
    }

    /// The accounts that a principal has.
    pub fn of(&self, principal: &Principal) -> Vec<Arc<Account>> {
        self.0.read().of(principal).cloned().collect()
    }

    pub fn all(&self) -> Vec<Arc<Account>> {
        self.0.read().by_name.values().flatten().cloned().collect()
    }

    /// Applies changed quotas, also to the streams that are open.
    pub fn set_limits(&self, limits_of: impl Fn(&Principal) -> QuotaLimits) {
        // Exclusive, so that of two concurrent calls, the one with the later quotas has the last word.
        for account in self.0.write().by_name.values().flatten() {
            account.set_limits(limits_of(account.principal()));
        }
    }

    /// Whether an account writes to the series with this value of the label `principal`.
    pub fn uses_label(&self, label: &str) -> bool {
        let (kind, name) = label.split_once(':').unwrap_or((label, ""));
        let table = self.0.read();
        let mut same_name = table.by_name.get(name).into_iter().flatten();
        label == OTHER_PRINCIPALS
            || same_name
                .any(|account| account.is_metered() && account.principal().kind().as_str() == kind)
    }

    /// Updates rates and metrics, and removes idle accounts. It must be called once a second.
    pub fn sample(&self, is_deleted: impl Fn(&Principal) -> bool) {
        let now = Instant::now();
        let mut accounts = self.all();
        for account in &accounts {
            account.sample(now);
        }
        let deleted: Vec<_> = accounts
            .extract_if(.., |account| is_deleted(account.principal()))
            .collect();
        let mut table = self.0.write();
        for account in deleted {
            table.stop_metering(&account);
        }
        table.assign_metrics(accounts, now);
        table.by_name.retain(|_, accounts| {
            accounts.retain(|one| one.is_metered() || Arc::strong_count(one) > 1 || !one.is_idle());
            !accounts.is_empty()
        });
    }
}

impl Table {
    /// Gives the places of idle principals to active ones.
    fn assign_metrics(&mut self, accounts: Vec<Arc<Account>>, now: Instant) {
        let (metered, mut waiting): (Vec<_>, Vec<_>) = accounts
            .into_iter()
            .partition(|account| account.is_metered());
        waiting.retain(|account| account.idle_for(now).is_zero());
        for account in metered {
            let is_full = self.metered_count + waiting.len() > METERED_PRINCIPALS_MAX;
            let idle_max = if is_full {
                IDLE_MAX_WHEN_FULL
            } else {
                IDLE_MAX
            };
            if account.idle_for(now) >= idle_max {
                self.stop_metering(&account);
            }
        }
        waiting.truncate(METERED_PRINCIPALS_MAX - self.metered_count);
        self.metered_count += waiting.len();
        for account in waiting {
            account.start_metering();
        }
    }

    fn stop_metering(&mut self, account: &Account) {
        if account.is_metered() {
            account.stop_metering();
            self.metered_count -= 1;
        }
    }

    fn of(&self, principal: &Principal) -> impl Iterator<Item = &Arc<Account>> {
        let same_name = self.by_name.get(principal.name()).into_iter().flatten();
        same_name.filter(|account| account.principal().kind() == principal.kind())
    }
}

#[cfg(test)]
mod tests {
    use flotilla_config::QuotaKind;

    use super::*;
    use crate::Rate;

    #[tokio::test(start_paused = true)]
    async fn active_principals_get_the_places_of_deleted_and_idle_ones() {
        let accounts = Accounts::default();
        let open = |name: &str| {
            accounts.open(
                &Principal::parse(name).unwrap(),
                false,
                QuotaLimits::default,
            )
        };
        for number in 0..METERED_PRINCIPALS_MAX {
            open(&format!("key:{number}"));
        }
        open("key:shop").add_connection().unwrap();
        accounts.sample(|principal| principal.name() == "7");
        assert!(accounts.uses_label("key:shop") && !accounts.uses_label("key:7"));

        open("key:bank").add_connection().unwrap();
        accounts.sample(|_| false);
        assert!(!accounts.uses_label("key:bank"));
        tokio::time::advance(IDLE_MAX_WHEN_FULL).await;
        accounts.sample(|_| false);
        assert!(accounts.uses_label("key:bank"));
        assert_eq!(accounts.all().len(), METERED_PRINCIPALS_MAX);

        tokio::time::advance(IDLE_MAX).await;
        accounts.sample(|_| false);
        assert_eq!(accounts.all().len(), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_accounts_are_removed_but_debts_stay() {
        let accounts = Accounts::default();
        let limits = QuotaLimits::default().with(QuotaKind::WriteRate, 1);
        let open = |number: usize| {
            let principal = Principal::parse(&format!("token:{number}")).unwrap();
            accounts.open(&principal, false, || limits.clone().unwrap())
        };
        for number in 0..2 * METERED_PRINCIPALS_MAX {
            open(number);
        }
        open(METERED_PRINCIPALS_MAX).pace(Rate::Write, 1_000).await;
        for _ in 0..20 {
            accounts.sample(|_| false);
        }
        assert_eq!(accounts.all().len(), METERED_PRINCIPALS_MAX + 1);
        assert!(!open(METERED_PRINCIPALS_MAX).debt(Rate::Write).is_zero());
    }
}
