//! The effects of changed access rules that a plan does not show.

use flotilla_client::admin::{AccessChange, RuleChanges};
use flotilla_client::{AccessQuestion, Admin};
use flotilla_state::access::AccessRule;

use crate::{Output, access};

pub(super) async fn warn(rules: &RuleChanges, admin: &Admin, output: &mut Output) {
    if rules.granted.is_empty() && rules.revoked.is_empty() {
        return;
    }
    let mut change = AccessChange::default();
    change.grant.clone_from(&rules.granted);
    change.revoke.clone_from(&rules.revoked);
    access::warn(admin, change, output).await;
    for text in &rules.revoked {
        if AccessRule::parse(text).is_ok_and(|rule| rule.is_denial()) {
            output.note(format_args!(
                "warning: callers can gain access, because the file lacks the denial {text}"
            ));
        }
    }
    if !rules.revoked.is_empty() {
        warn_of_lockout(&rules.revoked, admin, output).await;
    }
}

async fn warn_of_lockout(revoked: &[String], admin: &Admin, output: &mut Output) {
    let question = AccessQuestion {
        action: "alter".to_owned(),
        resource: "access".to_owned(),
        ..AccessQuestion::default()
    };
    match admin.test_access(question).await {
        Ok(response) => {
            if let Some(rule) = response.rule
                && revoked.contains(&rule)
            {
                output.note(format_args!("warning: you may be unable to undo this, because the file lacks your own rule {rule}"));
            }
        }
        Err(error) => output.note(format_args!(
            "warning: it is unknown whether you keep the right to alter access: {error}"
        )),
    }
}
