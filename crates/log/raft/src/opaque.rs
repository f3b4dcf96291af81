//! Values whose types the compiler does not look into.

use std::any::Any;
use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;

/// Like `Arc<T>`, but for the compiler its fields end here.
///
/// For each `async fn`, the compiler checks anew that everything that it holds can be sent between threads, down to the
/// last field of the last type. Handles of this crate contain all of openraft, and almost every function of the broker
/// holds one, so this check took most of the time to compile it.
pub(crate) struct Opaque<T>(Arc<dyn Any + Send + Sync>, PhantomData<fn() -> T>);

impl<T: Send + Sync + 'static> Opaque<T> {
    pub(crate) fn new(value: T) -> Self {
        Arc::new(value).into()
    }
}

impl<T: Send + Sync + 'static> From<Arc<T>> for Opaque<T> {
    fn from(value: Arc<T>) -> Self {
        Self(value, PhantomData)
    }
}

impl<T> Clone for Opaque<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0), PhantomData)
    }
}

impl<T: 'static> Deref for Opaque<T> {
    type Target = T;

    fn deref(&self) -> &T {
        let value = self.0.downcast_ref();
        value.expect("invariant: it was created with a value of this type")
    }
}
