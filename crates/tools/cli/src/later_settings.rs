//! Settings of profiles that nodes of the last release do not know. Nodes of this release leave them out during an
//! upgrade. The others refuse them, so they are left out here.

use std::collections::BTreeMap;

use flotilla_client::{ClientError, ErrorCode};
use flotilla_config::TopicProfile;

/// The note for the user when a setting was left out.
pub(crate) const NOTE: &str = "schema_references=false of the profile is left out, because a node does not know this setting yet: set it after \
                               the upgrade";

/// Leaves them out of the configurations that a node has refused. Returns whether there were any.
pub(crate) fn leave_out<'a>(
    error: &ClientError,
    configs: impl IntoIterator<Item = &'a mut BTreeMap<String, String>>,
) -> bool {
    let mut is_changed = false;
    if error.code() == ErrorCode::ConfigInvalid {
        for config in configs {
            for (key, _) in TopicProfile::later_settings(config) {
                is_changed |= config.remove(key).is_some();
            }
        }
    }
    is_changed
}
