mod detection;
mod generate;
mod rates;
