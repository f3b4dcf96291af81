//! `tokio::select!`, for the places where several branches can be ready at once.
//!
//! Its random choice cannot be seeded. So tests poll the branches in order, and a seed determines a run of the simulation.

#[cfg(not(test))]
pub(crate) use tokio::select;

#[cfg(test)]
macro_rules! select_in_order {
    ($($branches:tt)*) => {
        tokio::select! { biased; $($branches)* }
    };
}

#[cfg(test)]
pub(crate) use select_in_order as select;
