//! A simulation of the writer, the reader and the sweep, with a model of a cluster and a store that fails.

mod faulty_store;
mod histories;
mod model;
mod ownership;
