//! The methods of the public API.

use std::collections::HashSet;
use std::sync::LazyLock;

use prost::Message;
use prost_types::FileDescriptorSet;

use crate::v1::FILE_DESCRIPTOR_SET;

static METHODS: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let files = FileDescriptorSet::decode(FILE_DESCRIPTOR_SET)
        .expect("invariant: the descriptors were generated with this program");
    let services = files.file.iter().flat_map(|file| &file.service);
    let methods = services.flat_map(|service| {
        service
            .method
            .iter()
            .map(|method| format!("{}/{}", service.name(), method.name()))
    });
    methods.collect()
});

/// The method that a request with this path calls, such as `Produce/Produce`. `None` if the public API does not have it.
pub fn public_method(path: &str) -> Option<&'static str> {
    METHODS
        .get(path.strip_prefix("/flotilla.v1.")?)
        .map(String::as_str)
}
